//! The switch for the bugs. build.sh adds this module to openraft.

use std::env;
use std::fs::OpenOptions;
use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

/// Returns the number of the bug in `DEFECT`, or 0 for none.
pub fn chosen() -> Result<u8, &'static str> {
    static CHOSEN: LazyLock<Option<u8>> = LazyLock::new(|| match env::var("DEFECT") {
        Ok(name) if name != "none" => (1..=10).find(|number| name == format!("h{number:02}")),
        _ => Some(0),
    });
    CHOSEN.ok_or("Unknown DEFECT. Choose none, or h01 to h10.")
}

/// Returns whether this bug is on and changes the behaviour, and then notes it in `DEFECT_LOG`.
pub(crate) fn acts(number: u8, differs: bool) -> bool {
    static NOTED: Mutex<Option<Instant>> = Mutex::new(None);
    if !differs || chosen() != Ok(number) {
        return false;
    }
    let mut noted = NOTED.lock().unwrap();
    if noted.is_none_or(|time| time.elapsed() >= Duration::from_secs(1)) {
        *noted = Some(Instant::now());
        if let Some(path) = env::var_os("DEFECT_LOG") {
            let line = format!("h{number:02} acted in process {}\n", std::process::id());
            let file = OpenOptions::new().create(true).append(true).open(path);
            let _ = file.and_then(|mut file| file.write_all(line.as_bytes()));
        }
    }
    true
}

static ACTIVITIES: AtomicUsize = AtomicUsize::new(0);

/// Lets one edit see that code at another edit is running.
pub(crate) struct Activity(());

impl Activity {
    pub(crate) fn begin() -> Self {
        ACTIVITIES.fetch_add(1, Ordering::SeqCst);
        Self(())
    }

    pub(crate) fn exists() -> bool {
        ACTIVITIES.load(Ordering::SeqCst) > 0
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        ACTIVITIES.fetch_sub(1, Ordering::SeqCst);
    }
}
