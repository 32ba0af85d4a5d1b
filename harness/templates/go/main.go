// A client for the system example. It reads and writes one JSON object per line
// (docs/client-programs.md).
// Change call() to fit your system. Log only to standard error, and never retry a write.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"
)

type object = map[string]any

type request struct {
	F, Key    string
	Value, ID json.RawMessage
}

// Its own transport ignores HTTP_PROXY.
var client = http.Client{Timeout: 4 * time.Second, Transport: &http.Transport{}, CheckRedirect: redirect}

// redirect never turns a write into a GET. Only 307 and 308 ask for the same write again.
// After another redirect, the write may have happened.
func redirect(next *http.Request, earlier []*http.Request) error {
	if next.Method != earlier[0].Method || len(earlier) > 5 {
		return http.ErrUseLastResponse
	}
	return nil
}

// call answers "fail" only if the operation certainly has no effect, now or later.
func call(r request) (object, error) {
	url := "http://" + os.Args[1] + "/" + r.Key
	switch r.F {
	case "read": // The value is null if the key has none.
		return result(client.Get(url))
	case "write":
		body, _ := json.Marshal(object{"value": r.Value})
		return result(client.Post(url, "application/json", bytes.NewReader(body)))
	}
	return object{"fail": "no " + r.F}, nil // such as cas, leader and settings
}

func result(response *http.Response, err error) (object, error) {
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	var body struct{ Value json.RawMessage }
	err = json.NewDecoder(response.Body).Decode(&body)
	return object{"ok": body.Value}, err
}

func main() {
	var pending sync.WaitGroup
	defer pending.Wait()
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r request
		if err := input.Decode(&r); err != nil {
			panic(err)
		}
		pending.Add(1)
		go func() { // With --client-processes, requests overlap and have ids.
			defer pending.Done()
			answer, err := call(r)
			if errors.Is(err, syscall.ECONNREFUSED) {
				answer = object{"fail": err.Error()}
			} else if err != nil {
				answer = object{"unknown": err.Error()}
			}
			if r.ID != nil {
				answer["id"] = r.ID
			}
			line, _ := json.Marshal(answer)
			fmt.Println(string(line))
		}()
	}
}
