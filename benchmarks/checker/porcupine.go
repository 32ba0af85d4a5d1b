// Checks one history with Porcupine, for the option --porcupine of the benchmark. __main__.py
// describes the arguments, the file and the output.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"math"
	"math/big"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	runs, enoughS = 5, 1.0  // as in measure.py
	memoryBytes   = 4 << 30 // The verdict is unknown if the process needs more.
	none          = -1      // the value null
)

const (
	read = iota
	write
	cas
	add
	remove
)

var functions = map[string]int{
	"read": read, "write": write, "cas": cas, "acquire": cas, "release": cas,
	"add": add, "append": add, "enqueue": add, "dequeue": remove,
}

type event struct {
	Type, F      string
	Process, Key int
	Time         int64
	Value        any
}

// An operation has both its arguments and its result.
type operation struct {
	f, key, value, expected int
	unknown, failed         bool
	text                    string   // the elements of a list or a queue, each followed by a comma
	members                 *big.Int // the result of reading a set, with one bit for each element
}

// register also serves for locks: acquiring and releasing are compare-and-set.
func register(state int, op *operation) (bool, int) {
	switch {
	case op.f == read:
		return state == op.value, state
	case op.f == write:
		return true, op.value
	case state == op.expected:
		return !op.failed, op.value
	}
	return op.failed || op.unknown, state
}

func counter(state int, op *operation) (bool, int) {
	if op.f == add {
		return true, state + op.value
	}
	return state == op.value, state
}

func list(state string, op *operation) (bool, string) {
	if op.f == add {
		return true, state + op.text
	}
	return state == op.text, state
}

func fifo(state string, op *operation) (bool, string) {
	switch {
	case op.f == add:
		return true, state + op.text
	case op.unknown:
		return true, state[strings.IndexByte(state, ',')+1:]
	case op.text == "":
		return state == "", state
	}
	rest, found := strings.CutPrefix(state, op.text)
	return found, rest
}

func set(state *big.Int, op *operation) (bool, *big.Int) {
	if op.f == add {
		return true, new(big.Int).SetBit(state, op.value, 1)
	}
	return state.Cmp(op.members) == 0, state
}

func newModel[S any](initial S, step func(S, *operation) (bool, S)) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return initial },
		Step: func(state, input, _ any) (bool, any) {
			op := input.(*operation)
			ok, next := step(state.(S), op)
			if !ok || op.f == read {
				return ok, state // Converting next to an interface would allocate memory.
			}
			return true, next
		},
	}
}

// Counters and sets have no Hash, because their state follows from the set of linearized
// operations, which Porcupine hashes anyway.
func modelFor(name string) (model porcupine.Model) {
	seed := maphash.MakeSeed()
	hashText := func(state any) uint64 { return maphash.String(seed, state.(string)) }
	switch name {
	case "cas-register", "mutex":
		model = newModel(none, register)
		model.Hash = func(state any) uint64 { return uint64(state.(int)) * 0x9e3779b97f4a7c15 }
	case "counter":
		model = newModel(0, counter)
	case "kv-append":
		model = newModel("", list)
		model.Hash = hashText
	case "fifo-queue":
		model = newModel("", fifo)
		model.Hash = hashText
	case "set":
		model = newModel(new(big.Int), set)
		model.Equal = func(a, b any) bool { return a.(*big.Int).Cmp(b.(*big.Int)) == 0 }
	default:
		panic("unknown model " + name)
	}
	return model
}

func numbers(value any) (all []int) {
	switch value := value.(type) {
	case float64:
		all = append(all, int(value))
	case []any:
		for _, element := range value {
			all = append(all, int(element.(float64)))
		}
	}
	return all
}

// parse makes an operation from its last event, which repeats the argument or has the result.
func parse(model string, answer event) *operation {
	op := &operation{f: functions[answer.F], key: answer.Key, value: none}
	op.unknown, op.failed = answer.Type == "info", answer.Type == "fail"
	values := numbers(answer.Value)
	switch {
	case answer.F == "acquire":
		op.expected, op.value = none, 1
	case answer.F == "release":
		op.expected, op.value = 1, none
	case answer.F == "cas":
		op.expected, op.value = values[0], values[1]
	case model == "set" && op.f == read:
		op.members = new(big.Int)
		for _, value := range values {
			op.members.SetBit(op.members, value, 1)
		}
	case model == "kv-append" || model == "fifo-queue":
		for _, value := range values {
			op.text += strconv.FormatInt(int64(value), 36) + ","
		}
	case len(values) > 0:
		op.value = values[0]
	}
	return op
}

// load leaves out the operations that prove nothing. An unanswered one returns after all others.
func load(model, path string) (history []porcupine.Operation) {
	decoder := json.NewDecoder(bufio.NewReader(must(os.Open(path))))
	starts := map[int]int64{}
	for decoder.More() {
		var line event
		must(0, decoder.Decode(&line))
		switch {
		case line.Type == "invoke":
			starts[line.Process] = line.Time
			continue
		case line.Type == "fail" && line.F != "cas", line.Type == "info" && line.F == "read":
			continue
		case line.Type == "info":
			line.Time = math.MaxInt64
		}
		op := porcupine.Operation{Input: parse(model, line), Call: starts[line.Process], Return: line.Time}
		history = append(history, op)
	}
	return history
}

func byKey(history []porcupine.Operation) (parts [][]porcupine.Operation) {
	places := map[int]int{}
	for _, op := range history {
		key := op.Input.(*operation).key
		place, known := places[key]
		if !known {
			place, places[key] = len(parts), len(parts)
			parts = append(parts, nil)
		}
		parts[place] = append(parts[place], op)
	}
	return parts
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// usage returns the processor seconds of this process, and its highest resident memory in bytes.
func usage() (float64, int64) {
	var used syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return float64(used.Utime.Nano()+used.Stime.Nano()) / 1e9, used.Maxrss << 10
}

// giveUp ends the process at the limit of processor time or memory, unless there is a verdict.
func giveUp(limitS float64, decided *atomic.Bool) {
	debug.SetMemoryLimit(memoryBytes / 10 * 9)
	began, _ := usage()
	for !decided.Load() {
		if now, peak := usage(); now-began > limitS || peak > memoryBytes {
			fmt.Println("unknown", now-began)
			os.Exit(0)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func main() {
	model, history := modelFor(os.Args[1]), load(os.Args[1], os.Args[3])
	if len(byKey(history)) > 1 {
		model.Partition = byKey
	}
	// With more cores, the garbage collector uses idle time, which would count against Porcupine.
	runtime.GOMAXPROCS(1)
	var decided atomic.Bool
	go giveUp(must(strconv.ParseFloat(os.Args[2], 64)), &decided)

	passes, least, spent := false, math.Inf(1), 0.0
	for run := 0; run < runs && spent <= enoughS; run++ {
		runtime.GC()
		began, _ := usage()
		passes = porcupine.CheckOperations(model, history)
		ended, _ := usage()
		decided.Store(true)
		least, spent = min(least, ended-began), spent+ended-began
	}
	fmt.Println(passes, least)
}
