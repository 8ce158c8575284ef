package volume

import (
	"context"
	"reflect"
	"testing"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

type mockJobs struct {
	services []wire.Service
	finished map[string]wire.Job
	state    wire.State
}

func (m *mockJobs) Services(context.Context) ([]wire.Service, error) { return m.services, nil }
func (m *mockJobs) State(context.Context) (*wire.State, error)       { return &m.state, nil }

func (m *mockJobs) Job(_ context.Context, id string) (*wire.Job, error) {
	if j, found := m.finished[id]; found {
		return &j, nil
	}
	return nil, client.ErrNotFound
}

func TestEveryJobAndServiceThatCanMountAVolumePreventsItsMove(t *testing.T) {
	const dir = "rc-volumes/ann/yolo/out"
	job := func(id, array, host, dir string) wire.Job {
		return wire.Job{ID: id, Array: array, Volumes: model.Volumes{{Path: "x", Hosts: []string{host}, Dir: dir}}}
	}
	cluster := &mockJobs{
		services: []wire.Service{
			{Name: "asleep", Owner: "ann", State: "sleeping", Job: "j-1"},
			{Name: "forgotten", Owner: "ann", State: "sleeping", Job: "j-0"},
			{Name: "stopped", Owner: "ann", State: "stopped", Job: "j-1"},
			{Name: "unrelated", Owner: "ann", State: "sleeping", Job: "j-2"},
			{Name: "foreign", Owner: "bob", State: "sleeping", Job: "j-0"},
		},
		finished: map[string]wire.Job{"j-1": job("j-1", "", "box", dir), "j-2": job("j-2", "", "box", dir+"2")},
		state: wire.State{
			Jobs:   []wire.Job{job("j-3", "", "shares-home", dir), job("j-4", "", "box", "/home/ann/"+dir+"/run7"), job("j-5", "", "box", dir+"2")},
			Queued: []wire.Job{job("j-7", "a-6", "box", dir), job("j-8", "a-6", "box", dir), job("j-9", "", "box", "rc-volumes/ann")},
		},
	}
	s := &Session{Submitter: "ann", Warn: func(string) {}}
	got, err := s.usersOf(t.Context(), cluster, model.Volume{Hosts: []string{"box"}, Dir: dir})
	want := volumeUsers{jobs: []string{"j-3", "j-4", "a-6", "j-9"}, services: []string{"asleep", "forgotten"}, stopped: []string{"stopped"}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and %v, want %+v", got, err, want)
	}
}
