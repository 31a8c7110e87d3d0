//! The bucket that all nodes share: how it is reached, and who asks.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bravo_common::config::Cold;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, ClientOptions, ObjectStore, RetryConfig};

/// How long one request to a bucket may take.
const REQUEST_MAX: Duration = Duration::from_secs(60);
/// How long a failed request is tried again.
const RETRY_MAX: Duration = Duration::from_secs(20);
/// A store that cannot be reached has failed after this long.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// Ways to prove who asks, in the order in which AWS's own programs look for them. One counts if all of its variables are
/// there; the last column may be.
const CREDENTIALS: [(&[AmazonS3ConfigKey], &[AmazonS3ConfigKey]); 4] = {
    use AmazonS3ConfigKey::*;
    [
        (&[AccessKeyId, SecretAccessKey], &[Token]),
        (&[WebIdentityTokenFile, RoleArn], &[RoleSessionName, StsEndpoint]),
        (&[ContainerCredentialsRelativeUri], &[]),
        (&[ContainerCredentialsFullUri, ContainerAuthorizationTokenFile], &[]),
    ]
};

/// The store of the bucket that a section of the configuration names. It is not asked yet: it may be away now.
pub(super) fn open(
    section: &str,
    config: &Cold,
    bucket: &str,
    env: impl Iterator<Item = (String, String)>,
) -> anyhow::Result<Arc<dyn ObjectStore>> {
    // The store's client takes the process's; another one that was set before will do as well.
    let _ = bravo_common::tls::provider().install_default();
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(&config.region)
        // Google and Alibaba know no other.
        .with_disable_bulk_delete(true)
        .with_retry(RetryConfig { backoff: BackoffConfig::default(), max_retries: 10, retry_timeout: RETRY_MAX })
        .with_client_options(ClientOptions::new().with_timeout(REQUEST_MAX).with_connect_timeout(CONNECT_MAX));
    if let Some(endpoint) = &config.endpoint {
        builder = builder.with_endpoint(endpoint).with_allow_http(endpoint.starts_with("http://"));
    }
    builder = match (&config.access_key_id, &config.secret_access_key_file) {
        (Some(id), Some(file)) => {
            let secret = std::fs::read_to_string(file);
            let secret = secret.with_context(|| format!("{section}.secret_access_key_file: {}", file.display()))?;
            builder.with_access_key_id(id).with_secret_access_key(secret.trim())
        }
        _ => proven(builder, env),
    };
    let store = builder.build().with_context(|| format!("{section}.bucket"))?;
    Ok(match &config.prefix {
        Some(prefix) => Arc::new(PrefixStore::new(store, prefix.as_str())),
        None => Arc::new(store),
    })
}

/// Who asks, by the variables that AWS sets or an operator does. Without them it is the machine's role. Where the store is,
/// and all else, is for the configuration to say.
fn proven(mut builder: AmazonS3Builder, env: impl Iterator<Item = (String, String)>) -> AmazonS3Builder {
    let named = |(name, value): (String, String)| {
        let name = name.strip_prefix("AWS_").filter(|_| !value.is_empty())?;
        Some((format!("aws_{}", name.to_ascii_lowercase()).parse::<AmazonS3ConfigKey>().ok()?, value))
    };
    let given: Vec<(AmazonS3ConfigKey, String)> = env.filter_map(named).collect();
    let value = |key: &AmazonS3ConfigKey| given.iter().find(|(name, _)| name == key).map(|(_, value)| value);
    let whole = CREDENTIALS.iter().find(|(needed, _)| needed.iter().all(|key| value(key).is_some()));
    for key in whole.into_iter().flat_map(|(needed, more)| needed.iter().chain(*more)) {
        if let Some(value) = value(key) {
            builder = builder.with_config(*key, value);
        }
    }
    builder
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What of the environment counts.
    fn of(env: &[(&str, &str)]) -> Vec<String> {
        use AmazonS3ConfigKey::*;
        let env = env.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let builder = proven(AmazonS3Builder::new(), env);
        let keys = [
            AccessKeyId,
            SecretAccessKey,
            Token,
            WebIdentityTokenFile,
            RoleArn,
            ContainerCredentialsRelativeUri,
            ContainerCredentialsFullUri,
            Endpoint,
            Region,
        ];
        keys.iter().filter_map(|key| builder.get_config_value(key)).collect()
    }

    #[test]
    fn temporary_keys_and_roles_of_containers_are_taken_from_the_environment() {
        let keys = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret"), ("AWS_SESSION_TOKEN", "token")];
        assert_eq!(of(&keys), ["id", "secret", "token"]);
        let eks = [("AWS_ROLE_ARN", "arn"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "/file")];
        assert_eq!(of(&eks), ["/file", "arn"]);
        assert_eq!(of(&[("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/ecs")]), ["/ecs"]);
        let pod = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", "uri"), ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "file")];
        assert_eq!(of(&pod), ["uri"]);
    }

    #[test]
    fn what_is_incomplete_or_says_where_the_store_is_changes_nothing() {
        let stray = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_ENDPOINT_URL", "http://other"), ("AWS_REGION", "eu-west-1")];
        assert!(of(&stray).is_empty());
        assert!(of(&[("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "")]).is_empty());
        let half = [stray[0], ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/ecs")];
        assert_eq!(of(&half), ["/ecs"]);
    }
}
