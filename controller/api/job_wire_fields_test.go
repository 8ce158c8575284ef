package api

import (
	"reflect"
	"slices"
	"testing"

	"rcd/controller/api/auth"
	"rcd/internal/testing/nonzero"
	"rcd/model"
	"rcd/wire"
)

// requestWith returns a job submission in which only the named field is set, to a value that
// wire.SubmitRequest.Spec can parse.
func requestWith(field string) wire.SubmitRequest {
	parsed := map[string]wire.SubmitRequest{
		"Kind":     {Kind: "hold"},
		"Stdio":    {Stdio: "tty"},
		"Hold":     {Hold: "j-2"},
		"Job":      {Job: "j-2"},
		"After":    {After: []string{"j-2"}},
		"AfterAny": {AfterAny: []string{"j-2"}},
		"From":     {From: []string{"j-2"}},
		"Resume":   {Resume: "j-2"},
	}
	if in, ok := parsed[field]; ok {
		return in
	}
	return nonzero.Only[wire.SubmitRequest](field)
}

func TestAJobShowsEachFieldOfItsSubmit(t *testing.T) {
	// The API omits these submission fields from a job, because they matter only until it starts.
	notShown := []string{"NoWait", "ClientCwd", "ClientVenv"}
	for field := range reflect.TypeFor[wire.SubmitRequest]().Fields() {
		in := requestWith(field.Name)
		spec, err := in.Spec()
		if err != nil || reflect.ValueOf(spec).IsZero() {
			t.Errorf("SubmitRequest.%s does not reach model.JobSpec (error: %v); copy it in Spec", field.Name, err)
			continue
		}
		// wire.Job.Job is shown only for file transfer jobs. For other jobs, the state machine
		// stores the referenced job in the Hold field.
		if field.Name == "Job" {
			spec.Kind = model.KindCopy
		}
		shown := reflect.ValueOf(wireJob(auth.Identity{}, &model.Job{JobSpec: spec})).FieldByName(field.Name)
		if shown.IsValid() == slices.Contains(notShown, field.Name) {
			t.Errorf("SubmitRequest.%s must be either in wire.Job or in notShown", field.Name)
			continue
		}
		if !shown.IsValid() {
			continue
		}
		if want := reflect.ValueOf(in).FieldByName(field.Name); !reflect.DeepEqual(shown.Interface(), want.Interface()) {
			t.Errorf("wire.Job.%s is %v, want %v; copy it in Spec and in wireJob", field.Name, shown, want)
		}
	}
}

func TestEachFieldOfAShownJobComesFromItsRow(t *testing.T) {
	// These wire.Job fields are not set by wireJob, but by shownJob, abridger, sharedHosts, showJob
	// or the code in submit.go.
	elsewhere := []string{"Preemption", "NoContact", "Abridged", "SharedHosts", "RepeatedBy", "HeldFor", "Cards", "LimitOfDevice", "DiskWarning", "UnopenedGPU"}

	// No single job can have every wire.Job field set, so use a failed job and a queued one.
	failed := nonzero.All[model.Job]()
	failed.State = model.JobFailed
	failed.Env["plain"] = "x"
	failed.KillCause = model.KillWithRank
	failed.Devices = []string{"box:gpu0", "box:gpu1"}
	member := nonzero.All[model.Job]()
	member.State = model.JobQueued
	member.Hosts = 0
	member.Secrets = nil // a variable listed in Secrets is hidden, which would leave Env empty
	member.Kind = model.KindCopy
	var err error
	if member.After, err = model.ParseDependencies([]string{"j-1"}, []string{"j-2"}); err != nil {
		t.Fatal(err)
	}
	shown := []wire.Job{wireJob(auth.Identity{Scope: failed.Identity}, &failed), wireJob(auth.Identity{Scope: "another"}, &member)}

	for field := range reflect.TypeFor[wire.Job]().Fields() {
		set := slices.ContainsFunc(shown, func(j wire.Job) bool { return !reflect.ValueOf(j).FieldByName(field.Name).IsZero() })
		if set == slices.Contains(elsewhere, field.Name) {
			t.Errorf("wire.Job.%s must be either set by wireJob or listed in elsewhere", field.Name)
		}
	}
}
