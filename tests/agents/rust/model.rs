//! What stands for a provider's library: it calls the model that `MODEL_URL` names.

use bravo_client::Failure;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The model's answer.
pub(crate) async fn complete(prompt: &str, idempotency_key: String) -> Result<String, Failure> {
    let url: http::Uri = std::env::var("MODEL_URL")?.parse()?;
    let host = url.authority().ok_or_else(|| Failure::new("MODEL_URL has no host"))?;
    let mut connection = TcpStream::connect(host.as_str()).await?;
    let headers = format!("idempotency-key: {idempotency_key}\r\ncontent-length: {}", prompt.len());
    connection.write_all(format!("POST {} HTTP/1.0\r\n{headers}\r\n\r\n{prompt}", url.path()).as_bytes()).await?;
    let mut answer = String::new();
    connection.read_to_string(&mut answer).await?;
    match answer.split_once("\r\n\r\n") {
        Some((head, text)) if head.starts_with("HTTP/1.0 200") => Ok(text.to_owned()),
        _ => Err(Failure::new(format!("the model answered {answer:?}"))),
    }
}
