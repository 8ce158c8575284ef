package api

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

const (
	secretValue = "value-{x}-of-the-secret"
	secretEnv   = `"env":{"TOKEN":"` + secretValue + `","SEED":"1"},"secrets":["TOKEN"]`
	secretJob   = `"device_id":"box:gpu1","command":["train"],` + secretEnv
)

func TestOnlyTheNameOfASecretIsShown(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(ofAnn(secretJob))
		n.submitArray(`{"job":` + ofAnn(secretJob) + `,"each":[{"name":"x","values":["1"]}]}`)
		for _, id := range []string{"j-1", "j-2"} {
			own := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/"+id, "").Job
			if _, shown := own.Env["TOKEN"]; shown || own.Env["SEED"] != "1" || !slices.Equal(own.Secrets, []string{"TOKEN"}) {
				t.Errorf("the owner of %s gets %v and %v", id, own.Env, own.Secrets)
			}
			other := fetchAs[wire.JobView](n, viewerToken, "GET", "/v1/jobs/"+id, "").Job
			if other.Env != nil || !slices.Equal(other.Secrets, own.Secrets) {
				t.Errorf("a viewer of %s gets %v and %v", id, other.Env, other.Secrets)
			}
		}
	})
}

func TestAgainNeedsEachSecretFromItsCaller(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(ofAnn(secretJob))
		n.submitArray(`{"job":` + ofAnn(secretJob) + `,"each":[{"name":"x","values":["1"]}]}`)
		// A rerun without the secret is refused, even though the cluster state still has its value.
		n.notAgain("j-1", ofAnn(""), 400, wire.CodeBadRequest, "secret TOKEN")
		n.notAgain("a-2", arrayChanges("", ""), 400, wire.CodeBadRequest, "secret TOKEN")
		n.notAgain("j-1", ofAnn(`"env":{"TOKEN":"short"}`), 400, wire.CodeBadRequest, "8 bytes")
		n.notAgain("j-1", ofAnn(`"env":{"TOKEN":"another-value"},"command":["echo","another-value"]`), 400, wire.CodeBadRequest, "the command")
		n.notAgain("a-2", arrayChanges(`"env":{"TOKEN":"another-value"}`, `"each":[{"name":"x","values":["another-value"]}]`), 400, wire.CodeBadRequest, "--each")

		for _, id := range []string{"j-1", "j-2"} {
			j := n.again(id, `"env":{"TOKEN":"first-{x}","KEY":"second-{x}"},"secrets":["KEY"]`)
			if !slices.Equal(j.SecretValues(), []string{"second-{x}", "first-{x}"}) || j.Env["SEED"] != "1" {
				t.Errorf("%s again has %v and %v", id, j.Env, j.Secrets)
			}
		}
		if j := n.again("j-1", `"unset_env":["TOKEN"]`); j.Secrets != nil || len(j.Env) != 1 {
			t.Errorf("without the secret, the job has %v and %v", j.Env, j.Secrets)
		}
	})
}

func TestTheLogGetsNoCommandWithASecret(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(ofAnn(secretJob))
		c.start(1)
		shows := `"command":["echo","` + secretValue + `"]`
		for path, bodies := range map[string][]string{
			"/v1/jobs": {
				ofAnn(`"job":"j-1",` + shows),
				ofAnn(`"job":"j-1","command":["env"],"env":{"TOKEN":"` + secretValue + `"}`),
				ofAnn(`"idempotency_key":"k",` + secretEnv + `,` + shows), // invalid, because it has no device
			},
			"/v1/jobs:batch": {`{"jobs":[` + ofAnn(`"job":"j-1",`+shows) + `]}`},
		} {
			for _, body := range bodies {
				if message := n.refuses(wire.CodeBadRequest, "POST", path, clientToken, body); !strings.Contains(message, "secret TOKEN") || strings.Contains(message, secretValue) {
					t.Errorf("%s: %s", body, message)
				}
			}
		}
		if j := fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs", ofAnn(`"job":"j-1","command":["env"],`+secretEnv)); j.State != model.JobAssigned.String() {
			t.Errorf("a job inside with the same secret is %s", j.State)
		}
	})
}

func TestAnotherUserCannotConfirmAGuessOfASecret(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(ofAnn(secretJob))
		c.start(1)
		guess := func(value string) string {
			_, raw := n.do("POST", "/v1/jobs", adminToken, ofAnn(`"job":"j-1","command":["echo","`+value+`"]`))
			return raw
		}
		if right, wrong := guess(secretValue), guess("another value"); right != wrong {
			t.Errorf("the responses differ: %s, %s", right, wrong)
		}
	})
}

func TestASubmitWithASecretNamesTheHostsWithASharedAccount(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		for _, kind := range []model.AccountKind{model.AccountShared, model.AccountPerUser, model.AccountSubmitter} {
			host := string(kind)
			c.must(&command.AgentRegister{Host: host, MachineID: host, BootID: "boot", Instance: host, Protocol: wire.AgentProtocol,
				Devices: []model.DeviceSpec{{Name: "gpu0", Detected: []model.KV{{Key: model.AccountLabel, Value: host}}}}})
		}
		c.token("rc_bob", "bob", model.RoleClient, 0)
		const anywhere = `"selector":"rcd_account","command":["train"],`
		for _, test := range []struct {
			token, job string
			want       []string
		}{
			{"rc_bob", anywhere + secretEnv, []string{"shared"}},
			// All users of clientToken count as one user, so they share an account even on a
			// per-user host.
			{clientToken, anywhere + secretEnv, []string{"per-user", "shared"}},
			{"rc_bob", anywhere + `"env":{"SEED":"1"}`, nil},
			{"rc_bob", `"selector":"rcd_account!=shared","command":["train"],` + secretEnv, nil},
			{"rc_bob", `"device_id":"shared:gpu0","command":["train"],` + secretEnv, []string{"shared"}},
			{"rc_bob", `"device_id":"per-user:gpu0","command":["train"],` + secretEnv, nil},
		} {
			job := fetchAs[wire.Job](n, test.token, "POST", "/v1/jobs", ofAnn(test.job))
			array := fetchAs[wire.Array](n, test.token, "POST", "/v1/arrays", `{"job":`+ofAnn(test.job)+`,"each":[{"name":"x","values":["1"]}]}`)
			batch := fetchAs[wire.Batch](n, test.token, "POST", "/v1/jobs:batch", `{"jobs":[`+ofAnn(test.job)+`]}`)
			for _, got := range [][]string{job.SharedHosts, array.SharedHosts, batch.Jobs[0].SharedHosts} {
				if !slices.Equal(got, test.want) {
					t.Errorf("%+v: %v", test, got)
				}
			}
		}
	})
}
