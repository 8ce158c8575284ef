package main

import (
	"errors"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/jepsen/history"
)

const (
	// groupHost belongs to a group with two names. Each has a hard limit of one device.
	groupHost = "lab"
	// member has a token with that name. The name of outsider is only claimed, so it is no member.
	member, outsider = "kim", "lee"
)

// usesGroup reports whether a run has the group and its host.
func (o options) usesGroup() bool {
	return o.Scenario == nil || o.Scenario.task == "member" || o.Scenario.task == "outsider"
}

// setUpGroup sets the group and the hard limits, and returns the token of its member.
func (l *load) setUpGroup() (token string) {
	l.c.MustRC("group", "set", "vision", "--members", member+","+outsider, "--hosts", groupHost)
	l.h.Group = history.Group{Members: []string{member}, Hosts: []string{groupHost}}
	l.h.Limits = map[string]int{member: 1, outsider: 1}
	for user := range l.h.Limits {
		l.c.MustRC("quota", "set", user, "--max", "1")
	}
	return strings.TrimSpace(l.c.MustRC("token", "create", "--role", "client", "--name", member, "--secret"))
}

// member runs more jobs than the host of the group and the hard limit allow together. It then leaves that host to guests.
func (l *load) member(u *user) bool {
	defer l.pause(time.Second)
	return l.burst(u, member, 4)
}

// outsider submits a job that must be refused, and runs more jobs than the hard limit allows.
func (l *load) outsider(u *user) bool {
	defer l.pause(time.Second) // so that the other clients keep their share of the devices
	o, code := client.SubmitOptions{DeviceID: groupHost + ":gpu0"}, "host_of_group"
	if u.rand.IntN(2) == 0 {
		o, code = client.SubmitOptions{Selector: "vram>=1G", Count: 2}, "above_max"
	}
	o.Command, o.Submitter, o.RequestID = l.command(u, 0, 0), outsider, client.NewRequestID()
	s := history.Submit{Client: u.number, Mark: u.mark(), Kind: history.Forbidden, Call: l.now()}
	err := l.persist(func() error { _, err := u.api.Submit(l.ctx, o); return err })
	if refusal, ok := errors.AsType[*client.APIError](err); ok && refusal.Code == code {
		s.Return = l.now()
	} else if err != nil { // the history has a job that was accepted
		l.unlessEnded("submit of "+s.Mark, err)
	}
	l.record(func(h *history.History) { h.Submits = append(h.Submits, s) })
	return l.burst(u, outsider, 2)
}

// burst submits some jobs for any device, and then waits for them.
func (l *load) burst(u *user, who string, jobs int) bool {
	var ids []string
	for range jobs {
		u.round++
		o := l.resumable(u, 4)
		o.Submitter = who
		if id, ok := l.submit(u, "burst", o, 0); ok {
			ids = append(ids, id)
		}
	}
	return len(ids) > 0 && !slices.ContainsFunc(ids, func(id string) bool { return !l.ended(u, id) })
}
