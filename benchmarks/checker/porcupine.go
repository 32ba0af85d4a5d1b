// Checks one history with Porcupine. It reads a request from standard input (see porcupine.py), and
// prints the verdict, the shortest time in seconds, and the memory of the check in bytes.
package main

import (
	"encoding/json"
	"fmt"
	"hash/maphash"
	"math"
	"math/big"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

// The functions, in the order of _FUNCTIONS in porcupine.py.
const (
	read = iota
	write
	cas
	add
	remove
)

// An operation has both its arguments and its result. Equal values have equal numbers, and nil is 0.
type operation struct {
	F, Key, Value, Expected int
	Start, End              int64
	Unknown, Failed         bool
	Text                    string   // the value, for lists and FIFO queues
	Members                 *big.Int // the result of reading a set, with one bit for each element
}

type request struct {
	Model            string
	Initial          operation
	Operations       []operation
	Runs             int
	LimitS, EnoughS  float64
	MemoryLimitBytes int64
}

// register also serves for locks: acquiring and releasing are compare-and-set.
func register(state int, op *operation) (bool, int) {
	switch {
	case op.F == read:
		return op.Unknown || state == op.Value, state
	case op.F == write:
		return true, op.Value
	case state == op.Expected:
		return !op.Failed, op.Value
	}
	return op.Failed || op.Unknown, state
}

func counter(state int, op *operation) (bool, int) {
	if op.F == add {
		return true, state + op.Value
	}
	return op.Unknown || state == op.Value, state
}

func list(state string, op *operation) (bool, string) {
	switch op.F {
	case add:
		return true, state + op.Text
	case write:
		return true, op.Text
	}
	return op.Unknown || state == op.Text, state
}

// The state of a FIFO queue is its elements, each followed by a comma.
func fifo(state string, op *operation) (bool, string) {
	switch {
	case op.F == add:
		return true, state + op.Text
	case op.Unknown:
		return true, state[strings.IndexByte(state, ',')+1:]
	case op.Text == "":
		return state == "", state
	}
	rest, found := strings.CutPrefix(state, op.Text)
	return found, rest
}

func set(state *big.Int, op *operation) (bool, *big.Int) {
	if op.F == add {
		return true, new(big.Int).SetBit(state, op.Value, 1)
	}
	return op.Unknown || state.Cmp(op.Members) == 0, state
}

// The state of a queue without order is its sorted elements.
func bag(state []int32, op *operation) (bool, []int32) {
	place, found := slices.BinarySearch(state, int32(op.Value))
	switch {
	case op.F == add:
		return true, slices.Concat(state[:place], []int32{int32(op.Value)}, state[place:])
	case op.Value == 0:
		return len(state) == 0, state
	case found:
		return true, slices.Concat(state[:place], state[place+1:])
	}
	return false, nil
}

func newModel[S any](initial S, step func(S, *operation) (bool, S)) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return initial },
		Step: func(state, input, _ any) (bool, any) {
			op := input.(*operation)
			ok, next := step(state.(S), op)
			if !ok || op.F == read {
				return ok, state // Converting next to an interface would allocate memory.
			}
			return true, next
		},
	}
}

// Counters, sets and queues without order have no Hash, because their state follows from the set of
// linearized operations, which Porcupine hashes anyway.
func modelFor(name string, initial operation) (model porcupine.Model) {
	seed := maphash.MakeSeed()
	hashText := func(state any) uint64 { return maphash.String(seed, state.(string)) }
	switch name {
	case "register":
		model = newModel(initial.Value, register)
		model.Hash = func(state any) uint64 { return uint64(state.(int)) * 0x9e3779b97f4a7c15 }
	case "counter":
		model = newModel(initial.Value, counter)
	case "list":
		model = newModel(initial.Text, list)
		model.Hash = hashText
	case "fifo":
		model = newModel(initial.Text, fifo)
		model.Hash = hashText
	case "set":
		model = newModel(initial.Members, set)
		model.Equal = func(a, b any) bool { return a.(*big.Int).Cmp(b.(*big.Int)) == 0 }
	case "bag":
		model = newModel([]int32{}, bag)
		model.Equal = func(a, b any) bool { return slices.Equal(a.([]int32), b.([]int32)) }
	}
	return model
}

func byKey(history []porcupine.Operation) (parts [][]porcupine.Operation) {
	for _, op := range history {
		key := op.Input.(*operation).Key
		for len(parts) <= key {
			parts = append(parts, nil)
		}
		parts[key] = append(parts[key], op)
	}
	return parts
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// peak returns the highest resident memory of this process since the last reset, in bytes.
func peak() (kib int64) {
	status, err := os.ReadFile("/proc/self/status")
	must(err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(rest, &kib)
	must(err)
	return kib << 10
}

func main() {
	var job request
	must(json.NewDecoder(os.Stdin).Decode(&job))
	model := modelFor(job.Model, job.Initial)
	history := make([]porcupine.Operation, len(job.Operations))
	for i := range job.Operations {
		op := &job.Operations[i]
		history[i] = porcupine.Operation{Input: op, Call: op.Start, Return: op.End}
		if op.Key > 0 {
			model.Partition = byKey
		}
	}
	debug.FreeOSMemory()
	must(os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets the peak
	before, began := peak(), time.Now()
	most := before + job.MemoryLimitBytes
	debug.SetMemoryLimit(most / 10 * 9)
	// The kernel ends the process at this limit if the loop below is too late.
	hard := uint64(most + 1<<30)
	must(syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: hard, Max: hard}))
	go func() {
		for peak() < most {
			time.Sleep(20 * time.Millisecond)
		}
		fmt.Println("OutOfMemory", time.Since(began).Seconds(), peak()-before)
		os.Exit(0)
	}()

	var verdict porcupine.CheckResult
	least, spent, limit := math.Inf(1), 0.0, time.Duration(job.LimitS*float64(time.Second))
	for run := 0; run < job.Runs && spent <= job.EnoughS && verdict != porcupine.Unknown; run++ {
		runtime.GC()
		start := time.Now()
		verdict = porcupine.CheckOperationsTimeout(model, history, limit)
		took := time.Since(start).Seconds()
		least, spent = min(least, took), spent+took
	}
	fmt.Println(verdict, least, peak()-before)
}
