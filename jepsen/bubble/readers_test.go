package bubble

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/rig"
	"rcd/model"
)

// clientFrom returns a client of all controllers that begins with some of them.
func (f *fleet) clientFrom(first []*rig.Node) *client.Client {
	f.t.Helper()
	var addresses []string
	for _, n := range slices.Concat(first, f.nodes) {
		addresses = append(addresses, "http://"+n.ID+":8080")
	}
	c, err := client.New(client.Options{Controllers: addresses, Token: rig.AdminToken, Dial: f.net.Dialer("desk")})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(c.Close)
	return c
}

// silence stops all traffic of controllers until the end of the test, as a power failure does.
func (f *fleet) silence(rack []*rig.Node) {
	for _, n := range rack {
		f.net.Limit(n.ID, 0)
		f.t.Cleanup(func() {
			f.net.Isolate(n.ID)
			f.net.Limit(n.ID, 1<<30)
		})
	}
}

// inEachRack runs a scenario with several choices of controllers that fail together.
func inEachRack(t *testing.T, scenario func(f *fleet, rack []*rig.Node)) {
	for name, c := range map[string]struct {
		controllers, followers int // in all, and in the rack
		leader                 bool
	}{
		"the leader":                {3, 0, true},
		"a follower":                {3, 1, false},
		"a follower and the leader": {5, 1, true},
		"two followers":             {5, 2, false},
	} {
		t.Run(name, func(t *testing.T) {
			inFleetFrom(t, c.controllers, nil, func(t *testing.T, f *fleet) {
				rack := f.others(f.leader())[:c.followers]
				if c.leader {
					rack = append(rack, f.leader())
				}
				scenario(f, rack)
			})
		})
	}
}

func TestRequestsAtASilentRackContinueWithinASecond(t *testing.T) {
	inEachRack(t, (*fleet).loseRackOfClients)
}

// loseRackOfClients silences controllers while clients of the first one wait for a job, read events, and
// cancel that job.
func (f *fleet) loseRackOfClients(rack []*rig.Node) {
	t, ctx := f.t, context.Background()
	f.run("box:gpu0")
	queued, err := f.rc.Submit(ctx, client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"next"}, Submitter: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	done := map[string]chan error{}
	start := func(what string, call func(*client.Client) error) {
		c, result := f.clientFrom(rack), make(chan error, 1)
		done[what] = result
		go func() { result <- call(c) }()
	}
	start("wait", func(c *client.Client) error {
		job, err := c.WaitTerminal(ctx, queued.ID, 0)
		if err == nil && job.State != model.JobKilled.String() {
			err = errors.New(job.State)
		}
		return err
	})
	start("events", func(c *client.Client) error {
		if _, err := c.Events(ctx, client.EventsOptions{}, func(client.Event) error { return io.EOF }); !errors.Is(err, io.EOF) {
			return err
		}
		return nil
	})
	time.Sleep(1234 * time.Millisecond)
	f.silence(rack)
	lost := time.Now()
	start("write", func(c *client.Client) error { return c.Kill(ctx, queued.ID, "ann") })
	for what, result := range done {
		if err := <-result; err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	f.within("the last response", time.Since(lost), 0, time.Second)
}

func TestOutputAndInputAtASilentRackContinueWithinASecond(t *testing.T) {
	inEachRack(t, func(f *fleet, rack []*rig.Node) {
		job, terminal := f.run("box:gpu0"), f.runAs("box:gpu1", "tty")
		f.rc = f.clientFrom(rack)
		output, stop := f.follow(job), f.printer(job)
		screen, keys := &reader{done: make(chan error, 1)}, make(chan string, 1)
		go func() {
			_, _, err := f.rc.Attach(context.Background(), model.JobID(terminal), client.AttachOptions{
				Stdout: screen, Submitter: "ann", In: func(ctx context.Context, p []byte) (int, error) {
					select {
					case key := <-keys:
						return copy(p, key), nil
					case <-ctx.Done():
						return 0, ctx.Err()
					}
				}})
			screen.done <- err
		}()
		time.Sleep(1234 * time.Millisecond)
		f.silence(rack)
		lost := time.Now()
		time.Sleep(23 * time.Millisecond) // what was in transit has arrived
		before := len(output.String())
		keys <- "x"
		polling.True(f.t, "output and echo", func() bool { return len(output.String()) > before && screen.String() == "x" })
		f.within("the pause", time.Since(lost), 0, time.Second)
		printed := stop()
		f.box.Exit(job, 0)
		f.box.Exit(terminal, 0)
		f.complete(output, printed)
		f.complete(screen, "x")
	})
}
