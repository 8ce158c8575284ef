package agent

import (
	"context"
	"time"

	"rcd/agent/serving"
)

// requestsAtStop is how long open requests for services delay the planned stop of the agent. New ones wait for
// the next agent meanwhile.
const requestsAtStop = 5 * time.Second

// stopAfter stops the agent when ctx has ended and its services have finished their open requests.
func (a *agent) stopAfter(ctx context.Context) {
	defer a.stop()
	select {
	case <-ctx.Done():
	case <-a.ctx.Done():
		return
	}
	limit := time.AfterFunc(requestsAtStop, a.stop)
	defer limit.Stop()
	for _, program := range a.closeServices() {
		if !program.Finished(streamSilence) {
			a.log.Info("waiting for open requests of a service before the agent stops", "limit", requestsAtStop)
			program.AwaitFinished(a.ctx, streamSilence)
		}
	}
}

// closeServices makes the programs of all services refuse new requests, and returns them.
func (a *agent) closeServices() (all []*serving.Program) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range a.jobs {
		if j.service != nil {
			j.service.Close()
			all = append(all, j.service)
		}
	}
	return all
}
