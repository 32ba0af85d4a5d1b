//! A client for the system example. It reads and writes one JSON object per line
//! (docs/client-programs.md).
//! Change call() to fit your system. Log only to standard error, and never retry a write.

use serde_json::{Value, json};
use std::{env, io, io::ErrorKind::ConnectionRefused, thread, time::Duration};
use ureq::{Agent, Body, Error, Error::Io, http::Response};

/// Answers "fail" only if the operation certainly has no effect, now or later.
fn call(request: &Value) -> Result<Value, Error> {
    let address = env::args().nth(1).expect("Pass the node's HOST:PORT");
    let url = format!("http://{address}/{}", request["key"].as_str().unwrap_or(""));
    let config = Agent::config_builder().timeout_global(Some(Duration::from_secs(4)));
    let http = config.proxy(None).build().new_agent();
    let value = &request["value"];
    let mut response = match request["f"].as_str().unwrap_or("") {
        "read" => http.get(url).call()?, // The value is null if the key has none.
        "write" => post(&http, url, &json!({"value": value}))?,
        f => return Ok(json!({"fail": format!("no {f}")})), // such as cas, leader and settings
    };
    if !response.status().is_success() {
        return Err(Error::StatusCode(response.status().as_u16()));
    }
    Ok(json!({"ok": response.body_mut().read_json::<Value>()?["value"]}))
}

/// Follows redirects, but never turns a write into a GET, as ureq would. Only 307 and 308 ask for
/// the same write again. After another redirect, the write may have happened.
fn post(http: &Agent, mut url: String, body: &Value) -> Result<Response<Body>, Error> {
    for _ in 0..5 {
        let response = http.post(&url).config().max_redirects(0).build().send_json(body)?;
        let location = response.headers().get("Location").and_then(|text| text.to_str().ok());
        url = match (response.status().as_u16(), location) {
            (307 | 308, Some(path)) if path.starts_with('/') => {
                url.split('/').take(3).collect::<Vec<_>>().join("/") + path
            }
            (307 | 308, Some(other)) => other.to_string(),
            _ => return Ok(response),
        };
    }
    Err(Error::TooManyRedirects)
}

fn serve<'a>(threads: &'a thread::Scope<'a, '_>) {
    for line in io::stdin().lines().map_while(Result::ok) {
        let request: Value = serde_json::from_str(&line).expect("A request is JSON");
        // With --client-processes, requests overlap and have ids.
        threads.spawn(move || {
            let mut answer = call(&request).unwrap_or_else(|error| match error {
                Io(cause) if cause.kind() == ConnectionRefused => json!({"fail": "refused"}),
                _ => json!({"unknown": error.to_string()}),
            });
            answer["id"] = request["id"].clone();
            println!("{answer}");
        });
    }
}

fn main() {
    thread::scope(|threads| serve(threads));
}
