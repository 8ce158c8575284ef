package bubble

import (
	"strings"
	"sync"
	"testing"

	"rcd/client"
	"rcd/internal/auth/jobtoken"
	"rcd/wire"
)

func TestAnAPIKeyIsTheTokenOnlyWithoutABearerToken(t *testing.T) {
	withService(t, client.ServiceOptions{}, func(t *testing.T, s *served) {
		n := s.ways()[1]
		a := s.get(n, "", "m/echo", wire.APIKeyHeader, s.ann)
		if got := a.seen(t); got.Header.Get(wire.CallerHeader) != "ann" || strings.Contains(a.body, s.ann) {
			t.Errorf("want the caller ann without her token, got %+v", got)
		}
		if got := s.get(n, s.ann, "m/echo", wire.APIKeyHeader, "own").seen(t); got.Header.Get(wire.APIKeyHeader) != "own" {
			t.Errorf("the program has not received its own key: %+v", got)
		}
		s.get(n, "", "m/echo", wire.APIKeyHeader, "wrong").refused(t, 401, wire.CodeUnauthorized, "")
		s.get(n, "wrong", "m/echo", wire.APIKeyHeader, s.ann).refused(t, 401, wire.CodeUnauthorized, "")
	})
}

func TestOnlyTheGoClientOfOpenAIGetsErrorsAsObjects(t *testing.T) {
	withService(t, client.ServiceOptions{}, func(t *testing.T, s *served) {
		_, err := s.rc.StopService(t.Context(), "m", "root")
		must(t, err)
		for agent, form := range map[string]string{
			"OpenAI/Go 3.1.0":           `{"error":{"type":"CODE","code":"CODE","message":"`,
			"AsyncOpenAI/Python 3.77.0": `{"error":{"type":"CODE","code":"CODE","message":"`,
			"OpenAI/Python 2.1.0":       `{"error":"CODE","message":"`,
		} {
			check := func(token string, status int, code string) {
				s.get(s.leader(), token, "m/echo", "User-Agent", agent).refused(t, status, code, strings.ReplaceAll(form, "CODE", code))
			}
			check("wrong", 401, wire.CodeUnauthorized)
			check(s.ann, 503, wire.CodeServiceUnavailable)
		}
	})
}

func TestAJobLearnsThatItHasTheDeviceOfTheServiceThatItCalls(t *testing.T) {
	withService(t, client.ServiceOptions{Share: []string{"all"}}, func(t *testing.T, s *served) {
		_, err := s.rc.StopService(t.Context(), "m", "root")
		must(t, err)
		token := jobtoken.Token{Secret: strings.Repeat("A", 26)}
		s.box.SetTokenHash(token.Hash())
		blocker, other := s.run("box:gpu0"), s.run("box:gpu1")
		_, err = s.client("c1", s.ann).StartService(t.Context(), "m", "ann")
		must(t, err)
		var requests sync.WaitGroup
		callers := 0
		for _, job := range s.box.Jobs() {
			if job.Job != blocker && job.Job != other {
				continue
			}
			callers++
			token.Job, token.Lease = job.Job, job.Lease
			text, follower := token.Text(), s.ways()[1]
			requests.Go(func() {
				a := s.get(follower, text, "m/echo")
				a.refused(t, 503, wire.CodeServiceUnavailable, "is queued")
				if got, want := strings.Contains(a.body, "itself has box:gpu"), job.Job == blocker; got != want {
					t.Errorf("job %d is named as the cause: %v, want %v: %s", job.Job, got, want, a.body)
				}
			})
		}
		requests.Wait()
		if callers != 2 {
			t.Errorf("%d jobs have called, want 2", callers)
		}
	})
}
