//! What commands do to artifacts.

use bytes::Bytes;

use crate::artifact::{ArtifactPath, Chunk, Content, Manifest, Part, PutArtifact, SHARDS, Shards};
use crate::command::Command;
use crate::lifecycle::{Lifecycle, Rule};
use crate::template::{Expected, Tags};
use crate::testing::{World, name, refusal};
use crate::{Code, Reply, limits, view};

fn path(text: &str) -> ArtifactPath {
    ArtifactPath::parse(text).unwrap()
}

fn inline(text: &str) -> Manifest {
    let bytes = Bytes::copy_from_slice(text.as_bytes());
    let blake3 = *blake3::hash(&bytes).as_bytes();
    let size = bytes.len() as u64;
    Manifest { size, content_type: None, content_encoding: None, blake3, content: Content::Inline(bytes) }
}

/// Of as many chunks as numbers; equal numbers are equal chunks.
fn chunked(numbers: &[u8]) -> Manifest {
    let chunk = |number: &u8| Chunk { hash: [*number; 32], bytes: limits::CHUNK_BYTES as u32 };
    let chunks: Vec<Chunk> = numbers.iter().map(chunk).collect();
    let size = (numbers.len() * limits::CHUNK_BYTES) as u64;
    let blake3 = *blake3::hash(numbers).as_bytes();
    Manifest { size, content_type: None, content_encoding: None, blake3, content: Content::Chunks(chunks) }
}

/// The same, each chunk in shards: the chunk's number and those after it. Of numbers from 200 on, whole.
fn coded(numbers: &[u8]) -> Manifest {
    let part = |number: &u8| {
        let chunk = Chunk { hash: [*number; 32], bytes: limits::CHUNK_BYTES as u32 };
        let hashes = std::array::from_fn(|index| [*number + index as u8; 32]);
        Part { chunk, shards: (*number < 200).then_some(Shards { form_bytes: 1 << 20, hashes }) }
    };
    Manifest { content: Content::Parts(numbers.iter().map(part).collect()), ..chunked(numbers) }
}

fn put(of: &str, manifest: Manifest, expected: Expected) -> Command {
    Command::PutArtifact(Box::new(PutArtifact { project: name("p"), path: path(of), manifest, expected }))
}

fn plain(of: &str, manifest: Manifest) -> Command {
    put(of, manifest, Expected::default())
}

fn delete(of: &str, expected: Expected) -> Command {
    Command::DeleteArtifact { project: name("p"), path: path(of), expected }
}

fn version(reply: &Reply) -> u32 {
    match reply {
        Reply::ArtifactPut { version, .. } => *version,
        other => panic!("{other:?}"),
    }
}

fn of(world: &World, at: &str, version: Option<u32>) -> Option<Manifest> {
    view::artifact(&world.rows, &name("p"), &path(at), version).map(|found| found.of.manifest)
}

fn chunks(world: &World) -> Vec<(u8, u64)> {
    let found = view::chunks(&world.rows, None, 100);
    found.into_iter().map(|refs| (refs.chunk.hash[0], refs.refs)).collect()
}

/// The first byte of each chunk that is kept in shards, and its places; and of how many hashes shards are counted.
fn coded_chunks(world: &World) -> (Vec<(u8, u64)>, usize) {
    let mut found: Vec<_> =
        view::coded(&world.rows, None, 100).into_iter().map(|row| (row.coded.chunk.hash[0], row.refs)).collect();
    found.sort_unstable();
    let shards = (0..=u8::MAX).filter(|number| view::shard_refs(&world.rows, &[*number; 32]) > 0);
    (found, shards.count())
}

fn paths(world: &World, prefix: &str, after: Option<&str>, limit: usize) -> (Vec<String>, bool) {
    let (page, more) = view::artifacts(&world.rows, &name("p"), prefix, after, limit);
    (page.into_iter().map(|one| one.path.to_string()).collect(), more)
}

#[test]
fn other_content_makes_the_next_version_and_the_same_does_not() {
    let mut world = World::new();
    let updated_at = world.at;
    let reply = |version, created, changed| Reply::ArtifactPut { version, created, changed, updated_at };
    assert_eq!(world.ask(plain("a/b", inline("one"))), reply(1, true, true));
    assert_eq!(world.ask(plain("a/b", inline("one"))), reply(1, false, false));
    assert_eq!(world.ask(plain("a/b", inline("two"))), reply(2, false, true));
    let typed = Manifest { content_type: Some("text/plain".into()), ..inline("two") };
    assert_eq!(world.ask(plain("a/b", typed.clone())), reply(3, false, true), "another type is a change");
    assert_eq!(of(&world, "a/b", None), Some(typed));
    assert_eq!(of(&world, "a/b", Some(1)), Some(inline("one")));
    assert_eq!((of(&world, "a/b", Some(4)), of(&world, "a/b", Some(0)), of(&world, "a", None)), (None, None, None));
}

#[test]
fn a_write_under_a_condition_that_does_not_hold_changes_nothing() {
    let mut world = World::new();
    let refused = Some(Code::PreconditionFailed);
    let any = || Expected { matches: Some(Tags::Any), differs: None };
    let matching = |of: &Manifest| Expected { matches: Some(Tags::These(vec![of.etag()])), differs: None };
    assert_eq!(refusal(&world.ask(put("a", inline("1"), any()))), refused);
    assert_eq!(version(&world.ask(put("a", inline("1"), Expected::absent()))), 1);
    assert_eq!(refusal(&world.ask(put("a", inline("1"), Expected::absent()))), refused);
    assert_eq!(version(&world.ask(put("a", inline("2"), matching(&inline("1"))))), 2);
    assert_eq!(refusal(&world.ask(put("a", inline("3"), matching(&inline("1"))))), refused);
    assert_eq!(refusal(&world.ask(delete("a", matching(&inline("1"))))), refused);
    let encoded = Manifest { content_encoding: Some("gzip".into()), ..inline("2") };
    assert_eq!(refusal(&world.ask(delete("a", matching(&encoded)))), refused, "the same bytes mean something else");
    assert_eq!(world.ask(delete("a", matching(&inline("2")))), Reply::Done);
    assert_eq!(refusal(&world.ask(delete("a", Expected::default()))), Some(Code::NotFound));
}

#[test]
fn chunks_are_counted_while_a_version_has_them() {
    let mut world = World::new();
    world.ask(plain("a", chunked(&[1, 2, 1])));
    world.ask(plain("b", chunked(&[2, 3])));
    world.ask(plain("a", chunked(&[4])));
    assert_eq!(chunks(&world), [(1, 2), (2, 2), (3, 1), (4, 1)]);
    assert!(view::is_referred(&world.rows, &[3; 32]) && !view::is_referred(&world.rows, &[9; 32]));
    world.ask(delete("a", Expected::default()));
    assert_eq!(of(&world, "a", Some(1)), None, "gone at once, whatever is still to be swept");
    world.tick(1);
    assert_eq!(chunks(&world), [(2, 1), (3, 1)]);
    assert_eq!(view::chunks(&world.rows, Some([2; 32]), 100).len(), 1);
}

#[test]
fn shards_are_counted_while_a_version_has_them() {
    let mut world = World::new();
    world.ask(plain("a", coded(&[10, 20, 10, 200])));
    world.ask(plain("b", coded(&[20, 21])));
    assert_eq!(chunks(&world), [(200, 1)], "whole chunks are counted as ever");
    assert_eq!(coded_chunks(&world), (vec![(10, 2), (20, 2), (21, 1)], 6 + 7));
    assert_eq!([20, 21, 26, 27].map(|number| view::shard_refs(&world.rows, &[number; 32])), [1, 2, 1, 0]);
    assert!(view::is_referred(&world.rows, &[15; 32]) && !view::is_referred(&world.rows, &[16; 32]));
    let first = view::coded(&world.rows, None, 1);
    assert_eq!(view::coded(&world.rows, Some(first[0].coded.id()), 100).len(), 2, "page by page");
    world.ask(delete("a", Expected::default()));
    world.tick(1);
    assert_eq!((chunks(&world), coded_chunks(&world)), (vec![], (vec![(20, 1), (21, 1)], 7)));
    assert!(!view::is_referred(&world.rows, &[15; 32]));
    world.ask(delete("b", Expected::default()));
    world.tick(1);
    assert_eq!(coded_chunks(&world), (vec![], 0));
}

#[test]
fn one_chunk_may_be_kept_in_two_ways() {
    let mut world = World::new();
    let mut other = coded(&[10]);
    if let Content::Parts(parts) = &mut other.content {
        parts[0].shards = Some(Shards { form_bytes: 2, hashes: [[99; 32]; SHARDS] });
    }
    world.ask(plain("a", coded(&[10])));
    world.ask(plain("b", other));
    world.ask(plain("c", chunked(&[10])));
    assert_eq!((coded_chunks(&world), chunks(&world)), ((vec![(10, 1), (10, 1)], 7), vec![(10, 1)]));
    assert_eq!(view::shard_refs(&world.rows, &[99; 32]), 6, "each place counts, even in one chunk");
    world.ask(delete("b", Expected::default()));
    world.tick(1);
    assert_eq!((coded_chunks(&world), chunks(&world)), ((vec![(10, 1)], 6), vec![(10, 1)]));
}

#[test]
fn what_is_put_again_is_kept_as_it_came_last() {
    let mut world = World::new();
    world.ask(plain("a", chunked(&[10, 20])));
    let same = Reply::ArtifactPut { version: 1, created: false, changed: false, updated_at: world.at + 5 };
    world.at += 5;
    assert_eq!(world.ask(plain("a", coded(&[10, 20]))), same, "the content is the same");
    assert_eq!((chunks(&world), coded_chunks(&world).0), (vec![], vec![(10, 1), (20, 1)]));
    assert_eq!(of(&world, "a", Some(1)), Some(coded(&[10, 20])));
    assert_eq!(world.ask(plain("a", chunked(&[10, 20]))), same);
    assert_eq!((chunks(&world), coded_chunks(&world)), (vec![(10, 1), (20, 1)], (vec![], 0)));
    let rule = Rule { prefix: String::new(), cold_after_ms: Some(1), archive_after_ms: None, expire_after_ms: None };
    world.ask(Command::SetLifecycle(Lifecycle { project: name("p"), version: 1, rules: vec![rule] }));
    world.tick(10);
    let moved = view::moves(&world.rows, None, 1)[0].clone();
    assert_eq!(world.ask(Command::MoveVersion { id: moved.id, to: moved.to }), Reply::Done);
    assert_eq!((chunks(&world), coded_chunks(&world)), (vec![], (vec![], 0)), "it is in the cold tier");
    assert!(matches!(world.ask(plain("a", coded(&[10, 20]))), Reply::ArtifactPut { changed: false, .. }));
    assert_eq!((chunks(&world), coded_chunks(&world).0), (vec![], vec![(10, 1), (20, 1)]), "it is back");
    assert!(view::put_away(&world.rows, &crate::Key::LOWEST, 9).versions.is_empty());
    assert!(view::stays(&world.rows, &moved.id).is_none());
}

#[test]
fn what_is_put_again_and_again_does_not_grow_old() {
    let mut world = World::new();
    let rule = |prefix: &str| Rule {
        prefix: prefix.into(),
        cold_after_ms: None,
        archive_after_ms: None,
        expire_after_ms: Some(10),
    };
    world.ask(Command::SetLifecycle(Lifecycle { project: name("p"), version: 1, rules: vec![rule("")] }));
    for _ in 0..4 {
        world.ask(plain("a", inline("1")));
        world.tick(8);
        assert!(of(&world, "a", None).is_some());
    }
    world.tick(8);
    assert!(of(&world, "a", None).is_none());
}

#[test]
fn numbers_go_on_while_caches_may_show_the_old_ones() {
    let mut world = World::new();
    world.ask(plain("a", inline("1")));
    world.ask(plain("a", inline("2")));
    world.ask(delete("a", Expected::default()));
    world.tick(limits::ARTIFACT_NUMBER_KEPT_MS - 1);
    let updated_at = world.at;
    let back = Reply::ArtifactPut { version: 3, created: true, changed: true, updated_at };
    assert_eq!(world.ask(plain("a", inline("2"))), back);
    assert_eq!(of(&world, "a", Some(2)), None);
    world.tick(1);
    assert_eq!(of(&world, "a", None), Some(inline("2")), "the old end does not count any more");
    world.ask(delete("a", Expected::default()));
    world.tick(limits::ARTIFACT_NUMBER_KEPT_MS);
    assert_eq!(version(&world.ask(plain("a", inline("1")))), 1);
}

#[test]
fn the_oldest_versions_make_room() {
    let mut world = World::new();
    let max = limits::ARTIFACT_VERSIONS_MAX;
    for number in 1..=max + 5 {
        let reply = world.ask(plain("a", chunked(&[number as u8])));
        assert_eq!(version(&reply), number);
    }
    let kept = |world: &World, version| of(world, "a", Some(version)).is_some();
    assert!(!kept(&world, 5) && kept(&world, 6) && kept(&world, max + 5));
    world.tick(1);
    assert_eq!(view::chunks(&world.rows, None, 1_000).len(), max as usize);
}

#[test]
fn a_sweep_does_a_bounded_part_an_entry() {
    let mut world = World::new();
    let many: Vec<u8> = (0..=255).collect();
    for number in 0..60 {
        let mut numbers = many.clone();
        numbers.push(number);
        world.quick(plain("a", chunked(&numbers)));
    }
    world.ask(delete("a", Expected::default()));
    let mut ticks = 0;
    while matches!(world.ask(Command::Tick), Reply::Swept { more: true, .. }) {
        ticks += 1;
    }
    assert!(ticks > 1, "{ticks}");
    assert_eq!(chunks(&world), []);
    let some: Vec<u8> = (0..50).collect();
    for number in 0..60 {
        let mut numbers = some.clone();
        numbers.push(number);
        world.quick(plain("b", coded(&numbers)));
    }
    world.ask(delete("b", Expected::default()));
    let mut ticks = 0;
    while matches!(world.ask(Command::Tick), Reply::Swept { more: true, .. }) {
        ticks += 1;
    }
    assert!(ticks > 1, "a chunk in shards counts for its rows: {ticks}");
    assert_eq!(coded_chunks(&world), (vec![], 0));
}

#[test]
fn a_list_is_in_the_order_of_paths() {
    let mut world = World::new();
    for at in ["b/2", "a", "b/10", "c", "b/1"] {
        world.ask(plain(at, inline(at)));
    }
    world.ask(plain("gone", inline("x")));
    world.ask(delete("gone", Expected::default()));
    assert_eq!(paths(&world, "", None, 100), (["a", "b/1", "b/10", "b/2", "c"].map(Into::into).into(), false));
    assert_eq!(paths(&world, "b/", None, 2), (["b/1", "b/10"].map(Into::into).into(), true));
    assert_eq!(paths(&world, "b/", Some("b/10"), 2), (["b/2"].map(Into::into).into(), false));
    assert_eq!(view::artifacts(&world.rows, &name("other"), "", None, 10).0, []);
}
