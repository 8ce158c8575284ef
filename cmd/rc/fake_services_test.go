package main

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"rcd/wire"
)

// fakeServices are the services of a fake controller. A service starts, and each read moves it one state on:
// to ready, or to the states in the steps then:STATE of its command. Its one job has the same steps.
type fakeServices struct {
	*controller
	lock sync.Mutex // guards all
	all  map[string]*fakeService
}

type fakeService struct {
	wire.Service
	next []string // states
}

func (c *controller) serveServices(mux *http.ServeMux) {
	f := &fakeServices{controller: c, all: map[string]*fakeService{}}
	mux.HandleFunc("PUT /v1/services/{name}", f.set)
	mux.HandleFunc("GET /v1/services", func(w http.ResponseWriter, _ *http.Request) {
		f.lock.Lock()
		defer f.lock.Unlock()
		list := wire.ServiceList{Services: []wire.Service{}}
		for _, name := range slices.Sorted(maps.Keys(f.all)) {
			list.Services = append(list.Services, f.all[name].Service)
		}
		reply(w, 200, list)
	})
	mux.HandleFunc("GET /v1/services/{name}", f.change(func(s *fakeService) {
		if len(s.next) > 0 {
			s.enter(s.next[0])
			s.next = s.next[1:]
		}
	}))
	mux.HandleFunc("POST /v1/services/{name}/start", f.change(func(s *fakeService) {
		s.enter("starting")
		s.next = []string{"ready"}
	}))
	mux.HandleFunc("POST /v1/services/{name}/stop", f.change(func(s *fakeService) { s.State, s.Reason, s.next = "stopped", "", nil }))
	mux.HandleFunc("POST /v1/services/{name}/change", func(w http.ResponseWriter, r *http.Request) {
		f.change(func(s *fakeService) {
			_ = json.NewDecoder(r.Body).Decode(&wire.ServiceChangeRequest{Share: &s.Share, YieldAfterSeconds: &s.YieldAfterSeconds})
		})(w, r)
	})
	mux.HandleFunc("DELETE /v1/services/{name}", f.change(func(s *fakeService) { delete(f.all, s.Name) }))
}

func (s *fakeService) enter(state string) {
	s.State, s.Reason, s.JobState, s.Devices, s.Listener, s.Warnings = state, "", "running", []string{"box:gpu7"}, "", nil
	switch state {
	case "ready":
		s.Listener = "127.0.0.1:20001"
		if step(s.Command, "open") != nil {
			s.Listener, s.Warnings = "0.0.0.0:20001", []string{"the program listens on 0.0.0.0:20001"}
		}
	case "restarting", "failed":
		s.Reason, s.JobState, s.Devices = s.Job+" exited with code 1", "failed", nil
		s.FailedStarts++
	case "sleeping":
		s.JobState, s.Devices = "killed", nil
	}
}

func (f *fakeServices) set(w http.ResponseWriter, r *http.Request) {
	var in wire.ServiceRequest
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		refuse(w, 400, wire.CodeBadRequest, err.Error())
		return
	}
	if j := in.Job; j.Hosts != 0 || j.Retries != 0 || j.Requeue || j.KeepSeconds != 0 || j.Results != nil || j.Stdio != "" || r.Header.Get(wire.HeaderQueueSession) != "" {
		refuse(w, 400, wire.CodeBadRequest, "the job has an option that a service cannot have")
		return
	}
	body, _ := json.Marshal(in.Job) // it was decoded
	r.Body = io.NopCloser(bytes.NewReader(body))
	submitted := httptest.NewRecorder()
	f.submit(submitted, r)
	var job wire.Job
	if submitted.Code != 201 || json.Unmarshal(submitted.Body.Bytes(), &job) != nil {
		reply(w, submitted.Code, json.RawMessage(submitted.Body.Bytes()))
		return
	}
	name := r.PathValue("name")
	s := &fakeService{next: []string{"ready"}, Service: wire.Service{
		Name: name, Owner: in.Job.Submitter, Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Path: wire.ServicePrefix + name + "/",
		Command: in.Job.Command, Ready: in.Ready, YieldAfterSeconds: in.YieldAfterSeconds, Share: in.Share, Job: job.ID,
	}}
	if states := step(in.Job.Command, "then"); states != nil {
		s.next = states
	}
	s.enter("starting")
	f.lock.Lock()
	defer f.lock.Unlock()
	f.all[name] = s
	reply(w, 200, s.Service)
}

// change returns a handler that changes the service in the path, and responds with it.
func (f *fakeServices) change(change func(*fakeService)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		f.lock.Lock()
		defer f.lock.Unlock()
		s := f.all[r.PathValue("name")]
		if s == nil {
			refuse(w, 404, wire.CodeNotFound, "no such service; list services with rc service list")
			return
		}
		change(s)
		w.Header().Set(wire.HeaderIndex, "7")
		w.Header()["Date"] = nil // ages then follow the clock of the scripts
		reply(w, 200, s.Service)
	}
}
