package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"rcd/controller/offline"
	"rcd/fsm"
	"rcd/model"
	"rcd/raftnode"
	"rcd/raftnode/inspect"
)

// source is the data directory of an old controller. Raft's files and the identity have today's formats.
type source struct {
	NodeID    string            `json:"node_id"`
	ClusterID string            `json:"cluster_id"`
	Members   map[string]string `json:"members"`

	dir, address string
	snapshot     string       // file of the newest one, or ""
	entries      bytes.Buffer // the commands after it, as JSON
	term, index  uint64       // of the last entry
}

func (s *source) read() error {
	if err := readJSON(s, s.dir, "identity.json"); err != nil {
		return fmt.Errorf("%q is not the data directory of a controller (%w); use the value of rcd serve --data", s.dir, err)
	}
	d, err := inspect.Open(s.dir)
	if err != nil {
		return fmt.Errorf("%w; stop all controllers, and leave out a damaged one", err)
	}
	defer func() { _ = d.Close() }()
	type server struct{ ID, Address string }
	var meta struct{ Configuration struct{ Servers []server } }
	if n := len(d.Snapshots); n > 0 {
		newest := d.Snapshots[n-1]
		s.snapshot, s.term, s.index = filepath.Join(newest.Path, "state.bin"), newest.Term, newest.Index
		if err := readJSON(&meta, newest.Path, "meta.json"); err != nil {
			return err
		}
	}
	addresses := map[string]string{}
	for _, server := range meta.Configuration.Servers {
		addresses[server.ID] = server.Address
	}
	err = offline.Entries(d, func(e inspect.Entry) error {
		if e.Index <= s.index {
			return nil
		} else if e.Index > s.index+1 {
			return fmt.Errorf("the log in %q has no entry %d; leave this controller out", s.dir, s.index+1)
		}
		for _, m := range e.Members {
			addresses[m.ID] = m.Addr
		}
		s.term, s.index = e.Term, e.Index
		if e.Kind != inspect.Command {
			return nil
		}
		return json.NewEncoder(&s.entries).Encode(e)
	})
	s.address = addresses[s.NodeID]
	return err
}

// migrateControllers writes the directory of one controller, from the newest log. Among a majority,
// that one has every committed entry. dirOf returns the new directory for the ID of the controller.
func migrateControllers(dirOf func(id string) string, old []string, minority bool) (string, error) {
	newest, seen := new(source), map[string]bool{}
	for _, dir := range old {
		s := &source{dir: dir}
		if err := s.read(); err != nil {
			return "", err
		}
		if s.ClusterID != cmp.Or(newest.ClusterID, s.ClusterID) {
			return "", fmt.Errorf("%q and %q belong to different clusters; migrate one at a time", newest.dir, dir)
		}
		seen[s.NodeID] = true
		if cmp.Or(cmp.Compare(s.term, newest.term), cmp.Compare(s.index, newest.index)) > 0 {
			newest = s
		}
	}
	seed := raftnode.Seed{NodeID: newest.NodeID, Address: newest.address, ClusterID: newest.ClusterID, Generation: 1, Index: newest.index, Term: newest.term}
	switch {
	case newest.index == 0:
		return "", fmt.Errorf("the log in %q is empty; start a new cluster", old[0])
	case 2*len(seen) > len(newest.Members):
	case minority:
		seed.Generation++ // as after rcd recover: new IDs are above those that the lost logs can have
	default:
		return "", fmt.Errorf("these are %d of %d controllers, so the newest jobs may be missing; name the directories of all, or add --minority if they are lost", len(seen), len(newest.Members))
	}
	rows, err := newest.rows()
	if err != nil {
		return "", err
	}
	if seed.Snapshot, err = rows.Snapshot(); err != nil {
		return "", fmt.Errorf("convert the lease table: %w", err)
	}
	to, queued, copied, onHosts := dirOf(seed.NodeID), 0, 0, 0
	for _, j := range rows.Jobs {
		whole, err := copyOutput(to, old, j.Number)
		switch {
		case err != nil:
			return "", err
		case j.State == model.JobQueued:
			queued++
		case whole:
			copied++
		case j.OutputLength > 0:
			onHosts++
		}
	}
	return fmt.Sprintf(`Controller %s has the newest log (entry %d of term %d).
Carried over: the settings; ended jobs: %d, queued jobs: %d, devices: %d,
  hosts: %d, usage sheets: %d, request IDs: %d, complete outputs: %d.
Not carried over: webhooks that were not sent, the entries of the log,
  and the setting no_serve_grace_ms, which no longer exists.
Outputs with no complete copy: %d. Migrate the agents too, which may have them.
Start %[1]s with the new directory, and the others with empty ones.
`, seed.NodeID, seed.Index, seed.Term, len(rows.Jobs)-queued, queued, len(rows.Devices), len(rows.Agents), len(rows.Sheets),
		len(rows.Requests), copied, onHosts), seed.Write(to)
}

// rows returns the lease table at the end of the log. Most fields still have their names.
func (s *source) rows() (fsm.Rows, error) {
	var old struct {
		fsm.Rows
		Settings struct {
			model.Settings
			NoServeGraceMS int64
		}
		Jobs []struct {
			model.Job
			CeilingAsked bool
		}
		Agents []struct {
			model.Agent
			LastHeardMS, HeardUptimeMS int64
		}
	}
	old.Settings.Settings = model.DefaultSettings() // for those that were added
	if err := export(&old, &s.entries, "table", s.snapshot); err != nil {
		return fsm.Rows{}, fmt.Errorf("read %q as a controller of version 0.1.0: %w; leave it out if it is damaged", s.dir, err)
	}
	rows := old.Rows
	rows.Index, rows.Settings = s.index, old.Settings.Settings
	for _, j := range old.Jobs {
		if j.State.Active() {
			return rows, fmt.Errorf("%s is %s on %s; start the old cluster, and wait for all jobs and holds or kill them", j.ID(), j.State, j.Device())
		}
		j.RuntimeRequested, j.Count = j.CeilingAsked, 0
		rows.Jobs = append(rows.Jobs, j.Job)
	}
	for _, a := range old.Agents {
		a.LastContactMS, a.ContactUptimeMS = a.LastHeardMS, a.HeardUptimeMS
		rows.Agents = append(rows.Agents, a.Agent)
	}
	for i, d := range rows.Devices {
		if d.Reason == model.ReasonFault {
			rows.Devices[i].Faults = []model.Fault{{Detail: d.Detail}}
		}
	}
	return rows, nil
}

// copyOutput copies the best copy of the output of a job that any controller has, and reports whether
// it is complete. The format of copies is unchanged.
func copyOutput(to string, old []string, job uint64) (bool, error) {
	name := filepath.Join("output", fmt.Sprint(job))
	best, whole, complete := "", false, false
	for _, dir := range old {
		var header struct{ Complete, Gaps bool }
		if readJSON(&header, dir, name, "copy.json") == nil && !whole && (header.Complete || !complete) {
			best, whole, complete = dir, header.Complete && !header.Gaps, header.Complete
		}
	}
	if best == "" {
		return false, nil
	}
	return whole, os.CopyFS(filepath.Join(to, name), os.DirFS(filepath.Join(best, name)))
}
