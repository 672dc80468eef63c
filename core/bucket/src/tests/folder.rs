//! A bucket in a temporary folder.

use super::*;
use std::fs::{self, File};
use std::path::Path;

fn in_folder(root: &Path) -> Arc<dyn Bucket> {
    try_open(&format!("url=file://{}", root.display())).unwrap()
}

#[tokio::test]
async fn a_folder_keeps_the_contract_and_no_empty_folders() {
    let root = tempfile::tempdir().unwrap();
    check_contract(&*in_folder(root.path())).await;
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn a_missing_or_unmounted_root_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let (root, volume) = (dir.path().join("tier"), dir.path().join("volume"));
    let bucket = in_folder(&root);
    let check = async |reason: &str| {
        for error in errors(&*bucket).await.map(|e| e.to_string()) {
            assert!(error.contains(reason) && error.contains("create or mount"), "{error}");
        }
    };
    check("No such file").await;
    fs::create_dir(&root).unwrap();
    assert_eq!(bucket.create("a/b", "1".into()).await, Ok(true));

    fs::rename(&root, &volume).unwrap();
    fs::create_dir(&root).unwrap();
    check("an empty folder has replaced it").await;
    fs::rename(&volume, &root).unwrap();
    assert_eq!(bucket.get("a/b", None).await, Ok(Some("1".into())));
}

#[tokio::test]
async fn a_deletion_does_not_disturb_writes_beside_it() {
    let root = tempfile::tempdir().unwrap();
    let churn = async |writer| {
        let (bucket, name) = (in_folder(root.path()), format!("a/b/c/{writer}"));
        for _ in 0..40 {
            assert_eq!(bucket.create(&name, "1".into()).await, Ok(true));
            assert_eq!(bucket.get(&name, None).await, Ok(Some("1".into())));
            assert_eq!(bucket.delete(&name).await, Ok(()));
        }
    };
    join_all((0..3).map(churn)).await;
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn a_listing_hides_staged_files_and_removes_abandoned_ones() {
    let root = tempfile::tempdir().unwrap();
    let (bucket, staged) = (in_folder(root.path()), root.path().join("a/b#1"));
    fs::create_dir(root.path().join("a")).unwrap();
    let file = File::create(&staged).unwrap();
    assert_eq!(bucket.list("a").await, Ok(vec![]));
    assert!(staged.exists());
    file.set_modified(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(bucket.list("a").await, Ok(vec![]));
    assert!(!root.path().join("a").exists());
}

#[tokio::test]
async fn aborting_writes_removes_recent_staged_files_and_no_object() {
    let root = tempfile::tempdir().unwrap();
    let bucket = in_folder(root.path());
    assert_eq!(bucket.create("a/b", "1".into()).await, Ok(true));
    File::create(root.path().join("a/c#1")).unwrap();

    assert_eq!(bucket.abort_writes("a").await, Ok(()));
    assert_eq!(bucket.abort_writes("missing").await, Ok(()));
    assert_eq!(bucket.list("a").await, Ok(vec!["b".to_owned()]));
    assert_eq!(bucket.delete("a/b").await, Ok(()));
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
}
