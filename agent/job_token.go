package agent

import (
	"crypto/rand"
	"encoding/hex"
	"slices"

	"rcd/internal/auth/jobtoken"
)

// maxTokenAddresses limits the controllers in the token of a job. Clients accept 32.
const maxTokenAddresses = 16

// newJobToken returns the token of an attempt. Only the spec of the job stores it, and the leader gets its hash
// with the report of the start, so it costs no write of its own.
func (a *agent) newJobToken(j *job) string {
	var addresses []string
	for _, c := range a.state.Cluster().Controllers { // in the order in which the agent tries them
		addresses = append(addresses, c.Addr)
	}
	for _, address := range a.config.Controllers {
		if !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	token := jobtoken.Token{
		Job: j.job, Lease: j.lease, Secret: rand.Text(),
		Pin: a.pin.Load().String(), Addresses: addresses[:min(len(addresses), maxTokenAddresses)],
	}
	return token.Text()
}

// tokenHashIn returns wire.ReportedJob.TokenHash for the environment of a job.
func tokenHashIn(env map[string]string) string {
	token, ok := jobtoken.Parse(env[jobtoken.Env])
	if !ok {
		return "" // a hold, a copy, or a job that an older agent has started
	}
	return hex.EncodeToString(token.Hash())
}
