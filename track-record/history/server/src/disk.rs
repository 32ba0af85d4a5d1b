//! Files of checksummed records. Every disk error ends the process.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::Serialize;
use tokio::task::block_in_place;

pub fn exit(reason: impl std::fmt::Display) -> ! {
    eprintln!("fatal: {reason}");
    std::process::exit(1)
}

fn or_exit<T>(path: &Path, work: impl FnOnce() -> io::Result<T>) -> T {
    block_in_place(work).unwrap_or_else(|error| exit(format!("{}: {error}", path.display())))
}

fn encode(record: &impl Serialize) -> Vec<u8> {
    let json = serde_json::to_string(record).expect("records are valid JSON");
    format!("{:08x} {json}\n", crc32fast::hash(json.as_bytes())).into_bytes()
}

fn decode<T: DeserializeOwned>(line: &[u8]) -> Option<T> {
    let (checksum, json) = std::str::from_utf8(line).ok()?.split_once(' ')?;
    let json = json.strip_suffix('\n')?;
    if u32::from_str_radix(checksum, 16).ok()? != crc32fast::hash(json.as_bytes()) {
        return None;
    }
    serde_json::from_str(json).ok()
}

/// Returns the records of a file, except a torn last one. A missing file has no records.
pub fn read<T: DeserializeOwned>(path: &Path) -> Vec<T> {
    let bytes = or_exit(path, || match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        result => result,
    });
    let lines = bytes.split_inclusive(|&byte| byte == b'\n');
    let records: Vec<Option<T>> = lines.map(decode).collect();
    let intact = records.iter().take_while(|record| record.is_some()).count();
    // The first record cannot be torn, because `replace` wrote it.
    if (intact == 0 && !bytes.is_empty()) || records[intact..].iter().any(Option::is_some) {
        exit(format!("{}: record {intact} is corrupt", path.display()));
    }
    records.into_iter().flatten().collect()
}

pub fn sync_folder(folder: &Path) {
    or_exit(folder, || File::open(folder)?.sync_all());
}

/// Atomically replaces a file with one record, and returns it for appending.
pub fn replace(path: &Path, record: &impl Serialize) -> File {
    let temporary = path.with_extension("new");
    let file = or_exit(path, || {
        let mut file = File::create(&temporary)?;
        file.write_all(&encode(record))?;
        file.sync_all()?;
        fs::rename(&temporary, path)?;
        Ok(file)
    });
    sync_folder(path.parent().expect("files are in the data folder"));
    file
}

pub fn append(path: &Path, mut file: &File, record: &impl Serialize) {
    or_exit(path, || {
        file.write_all(&encode(record))?;
        file.sync_data()
    });
}
