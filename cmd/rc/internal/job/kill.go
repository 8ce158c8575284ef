package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/table"
	"rcd/wire"
)

// parallelKills is how many requests KillAll sends at once. The leader writes them in few log entries,
// which leaves running jobs little time to end and pass their devices on.
const parallelKills = 16

// JobsOf returns the IDs of the running and queued jobs and holds of a submitter, one for a job on several
// hosts, and one for an array.
func JobsOf(state *wire.State, submitter string) (ids []string) {
	listed := map[string]bool{}
	for _, j := range client.JoinRanks(describe.WithoutCopies(slices.Concat(state.Jobs, state.Queued), table.FormatName)) {
		if id := cmp.Or(j.Array, j.ID); j.Submitter == submitter && !listed[id] {
			ids, listed[id] = append(ids, id), true
		}
	}
	return ids
}

// KeepNamed removes the jobs and arrays with another name from a state, and returns the end of a message
// about those that remain. It does nothing if name is "".
func KeepNamed(state *wire.State, name string) string {
	if name == "" {
		return ""
	}
	other := func(j wire.Job) bool { return j.Name != name }
	state.Jobs, state.Queued = slices.DeleteFunc(state.Jobs, other), slices.DeleteFunc(state.Queued, other)
	state.Arrays = slices.DeleteFunc(state.Arrays, func(a wire.Array) bool { return a.Name != name })
	return fmt.Sprintf(" with the name %q", name)
}

// StopOrder divides names into steps, so that stopping one job starts none of the others:
//
//  1. The queued jobs for one device.
//  2. Each queued job for several devices, from the end of the queue, because it may keep free devices
//     from the jobs behind it.
//  3. The arrays.
//  4. All others, which may free devices.
//
// The order within a step does not matter. Each name occurs once.
func StopOrder(state *wire.State, names []string) [][]string {
	left := map[string]bool{}
	for _, name := range names {
		left[name] = true
	}
	steps := [][]string{nil}
	for _, j := range slices.Backward(state.Queued) {
		switch {
		case !left[j.ID]:
		case j.Count > 1 || j.Hosts > 1 || strings.Contains(j.DeviceID, ","):
			steps = append(steps, []string{j.ID})
		default:
			steps[0] = append(steps[0], j.ID)
		}
		delete(left, j.ID)
	}
	var arrays, rest []string
	for _, name := range names {
		if left[name] && describe.IsArrayID(name) {
			arrays = append(arrays, name)
		} else if left[name] {
			rest = append(rest, name)
		}
		delete(left, name)
	}
	if arrays != nil {
		steps = append(steps, arrays)
	}
	return append(steps, rest)
}

// KillAll requests the end of jobs in their StopOrder, and returns the result for each ID. After an outage
// it sends no further requests, because a queued job may be left that would get the device of a running one.
func (c Cluster) KillAll(ctx context.Context, state *wire.State, ids []string, submitter string) map[string]error {
	var mu sync.Mutex // guards results and outage
	results, outage := map[string]error{}, false
	kill := func(id string) {
		mu.Lock()
		skip := outage
		mu.Unlock()
		var err error
		if skip {
			err = &failure.State{Exit: failure.ExitUnreachable, Code: "unreachable",
				Text: fmt.Sprintf("job %s was not stopped, because no controller responds; repeat the command", id)}
		} else {
			err = c.Kill(ctx, id, submitter)
		}
		mu.Lock()
		defer mu.Unlock()
		results[id], outage = err, outage || errors.Is(err, client.ErrUnreachable)
	}
	slots := make(chan struct{}, parallelKills)
	for _, step := range StopOrder(state, ids) {
		var requests sync.WaitGroup
		for _, id := range step {
			slots <- struct{}{}
			requests.Go(func() {
				kill(id)
				<-slots
			})
		}
		requests.Wait()
	}
	return results
}
