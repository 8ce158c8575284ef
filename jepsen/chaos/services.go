package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/client"
	"rcd/jepsen/e2e"
	"rcd/jepsen/history"
	"rcd/wire"
)

// In the job of a service, this program or its test is the server. It records each request, and responds with the ID of its job.
func init() {
	if os.Getenv("SERVER") == "" || os.Getenv("USES") == "" {
		return
	}
	requestLog, err := os.OpenFile(filepath.Join(os.Getenv("USES"), "arrivals"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := fmt.Fprintln(requestLog, r.URL.Path[1:]); err != nil {
			log.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)               // so that faults find open requests
		_, _ = io.WriteString(w, os.Getenv("RC_JOB_ID")) // the client records a cut response
	})))
}

// service sets a service, calls it, replaces its job, lets it sleep, wakes it, and removes it.
func (l *load) service(u *user) bool {
	const owner = "bob"
	name, job := "s"+u.mark(), "" // that has served the last request
	self, err := os.Executable()
	for i := 0; i < 2 && err == nil; i++ {
		u.round++
		o := withSecret(client.SubmitOptions{Selector: "vram>=1G", Command: l.command(u, 0, 0), Submitter: owner,
			Env: map[string]string{"SERVER": self}, RequestID: client.NewRequestID()})
		err = l.persist(func() error {
			_, err := u.api.SetService(l.ctx, name, o, client.ServiceOptions{YieldAfter: time.Second, Share: []string{"all"}})
			return err
		})
		for range 5 {
			if job = l.call(u, name, false); job == "" {
				break
			}
		}
	}
	if job != "" {
		var s wire.Service
		for begun := time.Now(); s.State != "sleeping" && time.Since(begun) < 15*time.Second && !l.stopped(); l.pause(200 * time.Millisecond) {
			l.get(l.node(u), "/v1/services/"+name, &s)
		}
		job = l.call(u, name, s.State == "sleeping")
	}
	if err == nil {
		err = l.persist(func() error { return u.api.RemoveService(l.ctx, name, owner) })
	}
	if refusal, ok := errors.AsType[*client.APIError](err); err != nil && (!ok || refusal.Status != http.StatusNotFound) { // an earlier request has removed it
		l.unlessEnded("service "+name, err)
	}
	l.pause(2 * time.Second) // or the others would never have its device
	return job != "" && l.watch(u, job, "", 0)
}

// node returns a random one of the first controllers.
func (l *load) node(u *user) *e2e.Node { return l.nodes[u.rand.IntN(len(l.nodes))] }

// once never repeats a request, because each has a new connection. A request waits for a job for two minutes, but a controller that
// is cut off never responds.
var once = &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}

// call sends one request to a service, and returns the job that has responded, or "".
func (l *load) call(u *user, name string, asleep bool) (job string) {
	c := history.Call{ID: client.NewRequestID(), Mark: u.mark(), Call: l.now(), Asleep: asleep}
	err := func() error {
		request, err := http.NewRequestWithContext(l.ctx, http.MethodGet, l.node(u).URL+"/s/"+name+"/"+c.ID, nil)
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+e2e.AdminToken)
		response, err := once.Do(request)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(response.Body)
		c.Status, c.Response = response.StatusCode, string(body)
		return errors.Join(err, response.Body.Close())
	}()
	c.Return = l.now()
	if err != nil {
		c.Status, c.Response = 0, err.Error()
	}
	if l.ctx.Err() == nil {
		l.record(func(h *history.History) { h.Calls = append(h.Calls, c) })
	}
	if c.Status != http.StatusOK {
		return ""
	}
	return c.Response
}

// countDeliveries adds to each call how often the programs have received it. The clients must have ended.
func (l *load) countDeliveries() error {
	text, err := os.ReadFile(filepath.Join(l.locks, "arrivals"))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for i, c := range l.h.Calls {
		l.h.Calls[i].Arrivals = strings.Count(string(text), c.ID)
	}
	return err
}
