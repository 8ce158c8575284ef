package main

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/e2e"
	"rcd/model"
	"rcd/wire"
)

// afterwards is how long other requests are observed after a step, for work that follows its response.
const afterwards = 300 * time.Millisecond

// arrays measures the steps in the life of the largest array, and the slowest submit of another client during each.
// The array waits for a held device, and has an environment of 1 KiB. The times include decoding by the Go client.
func arrays(t *testing.T, bin e2e.Binaries) []figure {
	c := start(t, bin, 1)
	c.MustRC("hold", "box:gpu0", "--ttl", "24h", "--reason", "bench", "--detach")
	leader, ctx := c.Leader(), t.Context()
	user, err := client.New(client.Options{Controllers: []string{leader.URL}, Token: e2e.AdminToken, Submitter: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(user.Close)
	seeds := wire.Axis{Name: "seed"}
	for i := range model.MaxMembers {
		seeds.Values = append(seeds.Values, strconv.Itoa(i))
	}
	job := client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"python", "train.py", "--seed", "{seed}"}, Env: map[string]string{"CONFIG": strings.Repeat("x", 1<<10)}}
	var array *wire.Array
	steps := []struct {
		name string
		run  func() (jobs int, err error)
	}{
		{"submit of 10,000", func() (_ int, err error) {
			if array, err = user.SubmitArray(ctx, job, client.ArrayOptions{Each: []wire.Axis{seeds}}); err != nil {
				return 0, err
			}
			return array.Queued, nil
		}},
		{"their table", func() (int, error) {
			list, err := user.ArrayMembers(ctx, array.ID, client.MembersOptions{LastLines: true})
			if err != nil {
				return 0, err
			}
			return len(list.Members), nil
		}},
		{"the state", func() (int, error) {
			state, err := user.State(ctx)
			if err != nil {
				return 0, err
			}
			return len(state.Queued), nil
		}},
		{"all pages of jobs", func() (n int, err error) {
			err = user.EachJob(ctx, client.JobsOptions{Array: array.ID, Limit: 200}, func(*wire.Job) bool { n++; return true })
			return n, err
		}},
		{"kill", func() (_ int, err error) {
			if array, err = user.KillArray(ctx, array.ID, ""); err != nil {
				return 0, err
			}
			return array.Cancelled, nil
		}},
	}
	other := newSubmitter(leader.URL)
	times, delays := make([][]float64, len(steps)), make([][]float64, len(steps))
	for range options.rounds {
		for i, step := range steps {
			exitIfInterrupted(t)
			stop := slowest(func() { other.submit(t, "box:gpu0", "true") })
			begun := time.Now()
			jobs, err := step.run()
			times[i] = append(times[i], ms(time.Since(begun)))
			time.Sleep(afterwards)
			delays[i] = append(delays[i], stop())
			if err != nil || jobs < model.MaxMembers {
				t.Fatalf("%s: %d jobs, error %v", step.name, jobs, err)
			}
		}
	}
	var all []figure
	for i, step := range steps {
		all = append(all, figure{name: step.name, unit: "ms", bar: 1000, measure: inTurn(times[i])},
			figure{name: "  slowest other submit", unit: "ms", bar: 100, measure: inTurn(delays[i])})
	}
	return all
}

// slowest repeats a call every 10 ms until stop, which returns its longest time in ms.
func slowest(call func()) (stop func() float64) {
	var calling sync.WaitGroup
	var longest time.Duration
	stopped := make(chan struct{})
	calling.Go(func() {
		for {
			begun := time.Now()
			call()
			longest = max(longest, time.Since(begun))
			select {
			case <-stopped:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	return func() float64 {
		close(stopped)
		calling.Wait()
		return ms(longest)
	}
}

// inTurn returns a function that returns the next of these values with each call.
func inTurn(values []float64) func() float64 {
	return func() (next float64) {
		next, values = values[0], values[1:]
		return next
	}
}
