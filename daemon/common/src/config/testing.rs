//! For tests: pages of `docs/` that are made from code are compared, and rewritten on request.

/// Fails when the page in `docs/` differs from `text`; with `BRAVO_UPDATE_DOCS=1` writes it instead.
///
/// # Panics
///
/// If the page differs or cannot be written.
#[expect(clippy::unwrap_used, reason = "only tests call it")]
pub fn same_page(name: &str, text: &str) {
    // Looked for when the test runs, since this library may have been compiled in another clone.
    let here = std::env::current_dir().unwrap();
    let path = here.ancestors().find(|folder| folder.join("Cargo.lock").exists()).unwrap().join("docs").join(name);
    if std::env::var("BRAVO_UPDATE_DOCS").is_ok_and(|value| value == "1") {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
    }
    let found = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(found == text, "docs/{name} is out of date; renew it with BRAVO_UPDATE_DOCS=1 and this test");
}
