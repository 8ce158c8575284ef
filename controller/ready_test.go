package controller_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"rcd/controller"
	"rcd/fsm/command"
	"rcd/jepsen/hangfs"
	"rcd/jepsen/rig"
	"rcd/raftnode"
)

// get returns the status and the body of a response, with the token of an administrator.
func get(n *rig.Node, path string) (int, string, error) {
	request, err := http.NewRequest(http.MethodGet, "http://"+n.HTTP+path, nil)
	if err != nil {
		return 0, "", err
	}
	request.Header.Set("Authorization", "Bearer "+rig.AdminToken)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return response.StatusCode, string(body), err
}

// readyz waits until /readyz of a controller has a status and a text.
func (c *cluster) readyz(n *rig.Node, status int, text string) {
	c.t.Helper()
	polling.NoError(c.t, fmt.Sprintf("readyz with %d %s", status, text), func() error {
		got, body, err := get(n, "/readyz")
		if err == nil && (got != status || !strings.Contains(body, text)) {
			err = fmt.Errorf("%d %s", got, body)
		}
		return err
	})
}

func TestAControllerWhoseReadsWouldHangIsNotReady(t *testing.T) {
	c := start(t)
	n := c.nodes[0]
	readyz := func(status int, text string) { t.Helper(); c.readyz(n, status, text) }
	readyz(http.StatusOK, "leader")
	t.Run("disk", func(t *testing.T) {
		release := hangfs.Mount(t, filepath.Join(n.Dir(), "raft"))
		readyz(http.StatusServiceUnavailable, "/raft has not responded for")
		release()
		readyz(http.StatusOK, "leader")
	})
	for _, other := range c.nodes[1:] {
		if err := other.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	readyz(http.StatusServiceUnavailable, "no_leader")
	for _, other := range c.nodes[1:] {
		if err := other.Start(); err != nil {
			t.Fatal(err)
		}
	}
	readyz(http.StatusOK, "leader")
}

// slowTable is a lease table that applies no entry while paused is locked.
type slowTable struct {
	raftnode.StateMachine
	paused *sync.Mutex
}

func (s slowTable) Apply(index, term uint64, data []byte) ([]command.Result, []command.Event, error) {
	s.paused.Lock()
	defer s.paused.Unlock()
	return s.StateMachine.Apply(index, term, data)
}

func TestAControllerThatIsBehindIsNotReady(t *testing.T) {
	paused := map[string]*sync.Mutex{"c1": {}, "c2": {}, "c3": {}}
	nodes := rig.Start(t, rig.Config{Controllers: 3,
		Change: func(id string, _ *controller.Config, deps *controller.Deps) {
			deps.Replica = func(table raftnode.StateMachine) raftnode.StateMachine { return slowTable{table, paused[id]} }
		}})
	c := &cluster{t: t, nodes: nodes}
	for _, n := range nodes {
		c.readyz(n, http.StatusOK, "leader")
	}
	behind := nodes[0]
	if behind.Controller.Leader().Self {
		behind = nodes[1]
	}
	paused[behind.ID].Lock()
	stopped := true
	defer func() {
		if stopped {
			paused[behind.ID].Unlock()
		}
	}()
	polling.NoError(c.t, "a new entry", func() error {
		leader := rig.Leader(nodes)
		if leader == nil {
			return errors.New("no leader")
		}
		request, err := http.NewRequest(http.MethodPatch, "http://"+leader.HTTP+"/v1/settings", strings.NewReader(`{"aging_ms":1}`))
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+rig.AdminToken)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d", response.StatusCode)
		}
		return nil
	})
	c.readyz(behind, http.StatusServiceUnavailable, "is replaying its log (entry ")
	paused[behind.ID].Unlock()
	stopped = false
	c.readyz(behind, http.StatusOK, "leader")
}
