package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

const (
	staffIssuer = `{"url":"https://id.test","client":"rc","name_claim":"name","require":["groups=gpu"]}`
	signInPath  = "/v1/sign-in/staff"
)

// plainIssuers is a fake OpenID Connect client. It accepts unsigned ID tokens of the form "SUBJECT
// NAME CLAIM=VALUE…".
type plainIssuers struct{}

func (plainIssuers) Check(_ context.Context, issuer *model.Issuer) error {
	if issuer.URL == "down" {
		return ErrIssuerUnavailable
	}
	return nil
}

func (plainIssuers) Verify(_ context.Context, _ *model.Issuer, in wire.SignInRequest, _ []string) (Claims, error) {
	switch words := strings.Fields(in.IDToken); {
	case in.IDToken == "down":
		return Claims{}, ErrIssuerUnavailable
	case in.IDToken == "incomplete":
		return Claims{}, ErrAccessTokenNeeded
	case len(words) < 2:
		return Claims{}, errors.New("bad signature")
	default:
		return Claims{Subject: words[0], Name: words[1], Values: words[2:], IssuedAt: time.Now()}, nil
	}
}

func isSignInRoute(r route) bool {
	return strings.Contains(r.pattern, "/sign-in") || strings.Contains(r.pattern, "/issuers") || strings.Contains(r.pattern, "/people")
}

func (c *cluster) addIssuer() {
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelSignIn})
	c.must(&command.FeatureRaise{Level: command.LevelSignIn})
	c.must(&command.IssuerSet{Issuer: model.Issuer{Name: "staff", URL: "https://id.test", Client: "rc", NameClaim: "name", Require: []string{"groups=gpu"}}})
}

func withIssuer(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.addIssuer()
		f(t, c, c.nodes["c2"])
	})
}

func signInBody(token, idToken, more string) string {
	return fmt.Sprintf(`{"hash":%q,"id_token":%q,"access_token":"a"%s}`, hashOf(token), idToken, more)
}

// signIn signs in with the claim that the test's issuer requires, and returns the user name that
// the cluster assigns. token is the rc token to register, person is "SUBJECT NAME", and more holds
// additional JSON fields, each preceded by a comma.
func (n *node) signIn(token, person, more string) string {
	n.cluster.t.Helper()
	return fetchAs[wire.SignedIn](n, "", "POST", signInPath, signInBody(token, person+" groups=gpu", more)).Name
}

func (n *node) refusesSignIn(code command.Code, person, more string) {
	n.cluster.t.Helper()
	before := n.cluster.machine.View().Index()
	n.refuses(code, "POST", signInPath, "", signInBody("rc_refused", person+" groups=gpu", more))
	wantSame(n.cluster.t, n.cluster.machine.View().Index(), before)
}

func (n *node) firstPerson() wire.Person {
	return fetchAs[[]wire.Person](n, adminToken, "GET", "/v1/people", "")[0]
}

func TestARefreshExtendsTheTokenAndIsNotAudited(t *testing.T) {
	withIssuer(t, func(t *testing.T, c *cluster, n *node) {
		n.signIn("rc_zoe", "1 zoe", "")
		c.advance(11 * time.Hour)
		wantSame(t, n.signIn("rc_zoe", "1 renamed", `,"refresh":true,"name":"zoe"`), "zoe")
		c.advance(11 * time.Hour)
		wantSame(t, fetchAs[[]wire.Token](n, adminToken, "GET", "/v1/tokens", "")[0].ID, "t-1")
		n.submitAs("rc_zoe", submitTrue)
		c.advance(time.Hour)
		c.must(&command.JobPrune{})
		n.refuses(wire.CodeUnauthorized, "GET", "/v1/whoami", "rc_zoe", "")
		if p := n.firstPerson(); p.Access != wire.AccessLapsed || len(p.Jobs) != 1 {
			t.Errorf("after 12 hours: %+v", p)
		}
		n.refusesSignIn(wire.CodeUnauthorized, "2 other", `,"refresh":true,"name":"zoe"`)
		n.signIn("rc_zoe", "1 zoe", `,"refresh":true`)
		wantSame(t, fetchAs[wire.Whoami](n, "rc_zoe", "GET", "/v1/whoami", ""), wire.Whoami{Role: "client", Name: "zoe", ClusterID: "cluster-1"})
		if changes := n.audits("").Changes; len(changes) != 2 || brief(changes[0]) != "zoe|client||token.sign-in|staff|accepted" {
			t.Errorf("want the sign-in and the submit: %+v", changes)
		}
	})
}

func TestNobodyGetsTheNameOfAnother(t *testing.T) {
	withIssuer(t, func(t *testing.T, c *cluster, n *node) {
		c.token("rc_ann", "ann", model.RoleClient, 0)
		c.token("rc_wall", "ann", model.RoleViewer, 0)
		c.token("rc_gone", "gone", model.RoleClient, 0)
		c.must(&command.TokenRevoke{Target: "gone"})
		c.must(&command.GroupSet{Name: "vision", Add: []string{"expected"}})
		n.submit(submitTrue)
		n.signIn("rc_zoe", "1 zoe", "")
		for _, name := range []string{"ann", "Ann", "\u0430nn", "gone", "expected", "root", "zoe", "ann@box", "*", "t-1"} {
			for _, shown := range []string{"", "rc_wall", "rc_gone", "rc_zoe"} {
				n.refusesSignIn(command.NameTaken, "2 "+name, `,"earlier_token":"`+shown+`"`)
			}
		}
		n.refuses(command.BadRequest, "POST", signInPath, "", signInBody("rc_ann", "1 zoe groups=gpu", ""))
		wantSame(t, n.signIn("rc_ann2", "2 ann", `,"earlier_token":"rc_ann"`), "ann")
		wantSame(t, fetchAs[[]wire.Token](n, adminToken, "GET", "/v1/tokens", "")[0].BesideSignIn, true)
		wantSame(t, n.firstPerson().Confirmed, true)

		n.refuses(command.NameTaken, "PATCH", "/v1/people/zoe", adminToken, `{"issuer":"staff","subject":"3"}`)
		n.refuses(command.NameTaken, "PATCH", "/v1/people/gone", adminToken, `{"issuer":"staff","subject":"1"}`)
		n.ask("PATCH", "/v1/people/gone", `{"issuer":"staff","subject":"1","replace":true,"confirm":true}`, 200)
		n.refuses(wire.CodeUnauthorized, "GET", "/v1/whoami", "rc_zoe", "")
		wantSame(t, n.signIn("rc_back", "1 zoe", ""), "gone")
		n.refusesSignIn(command.NameTaken, "3 zoe", "")
	})
}

func TestOnlyAFixedClaimConfirmsAName(t *testing.T) {
	withIssuer(t, func(t *testing.T, _ *cluster, n *node) {
		n.signIn("rc_zoe", "1 postgres", "")
		n.ask("PUT", "/v1/issuers/staff", strings.Replace(staffIssuer, "{", `{"fixed_names":true,"ca":"pem","scopes":["groups"],`, 1), 200)
		wantSame(t, fetchAs[wire.Provider](n, "", "GET", signInPath, "").CA, "pem")
		n.signIn("rc_zoe", "1 zoe", "")
		wantSame(t, n.firstPerson().Confirmed, false)
		n.signIn("rc_bob", "2 bob", "")
		wantSame(t, n.firstPerson().Confirmed, true)
		n.ask("PUT", "/v1/issuers/staff", staffIssuer, 200)
		wantSame(t, n.firstPerson().Confirmed, false)
	})
}

func TestARevocationBlocksTheSignIn(t *testing.T) {
	withIssuer(t, func(t *testing.T, c *cluster, n *node) {
		c.protocol = wire.AgentProtocol // the service created below needs a recent agent
		c.register()
		for i := range 2 * model.MaxSignIns {
			n.signIn("rc_"+strconv.Itoa(i), "1 zoe", "")
		}
		wantSame(t, len(c.machine.View().Tokens()), model.MaxSignIns)
		// Revoke by token ID, and then by user name. Both must block zoe, even though she has no
		// tokens left by the second revocation.
		for _, target := range []string{"t-20", "zoe"} {
			n.ask("DELETE", "/v1/tokens/"+target, "", 200)
			wantSame(t, len(c.machine.View().Tokens()), 0)
			wantSame(t, n.firstPerson().Access, wire.AccessBlocked)
			n.refusesSignIn(command.SignInBlocked, "1 renamed", "")
			n.ask("PATCH", "/v1/people/zoe", `{"unblock":true}`, 200)
		}
		n.signIn("rc_zoe", "1 zoe", "")
		n.setService("rc_zoe", "qwen", "")
		wantSame(t, fetchAs[wire.TokenCreated](n, adminToken, "POST", "/v1/tokens", `{"hash":"`+hashOf("new")+`","name":"zoe","role":"client"}`).BesideSignIn, true)
		n.ask("DELETE", "/v1/issuers/staff", "", 200)
		wantSame(t, n.firstPerson().Services, []string{"qwen"})
		n.refuses(wire.CodeUnauthorized, "GET", "/v1/whoami", "rc_zoe", "")
		n.refusesSignIn(wire.CodeNotFound, "1 zoe", "")
	})
}

func TestUnblockingDoesNotRestoreARevokedToken(t *testing.T) {
	withIssuer(t, func(_ *testing.T, c *cluster, n *node) {
		n.signIn("rc_leaked", "1 zoe", "")
		n.ask("DELETE", "/v1/tokens/zoe", "", 200)
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelFinalRevocation})
		c.must(&command.FeatureRaise{Level: command.LevelFinalRevocation})
		n.ask("PATCH", "/v1/people/zoe", `{"unblock":true}`, 200)
		n.refuses(command.SignInBlocked, "POST", signInPath, "", signInBody("rc_leaked", "1 zoe groups=gpu", `,"refresh":true`))
		n.signIn("rc_new", "1 zoe", "")
		n.signIn("rc_new", "1 zoe", `,"refresh":true`)
		n.refuses(wire.CodeUnauthorized, "GET", "/v1/whoami", "rc_leaked", "")
	})
}

func TestAskingForTheAccessTokenIsNotThrottled(t *testing.T) {
	withIssuer(t, func(t *testing.T, _ *cluster, n *node) {
		began := time.Now() // simulated time
		for range 10 {
			n.refuses(wire.CodeAccessTokenNeeded, "POST", signInPath, "", `{"hash":"`+hashOf("rc_zoe")+`","id_token":"incomplete"}`)
		}
		wantSame(t, time.Since(began), 0)
	})
}

func TestGroupsFollowAClaimAndHaveUsage(t *testing.T) {
	withIssuer(t, func(t *testing.T, c *cluster, n *node) {
		members := func(change string) string {
			return strings.Join(fetchAs[wire.Group](n, adminToken, "PATCH", "/v1/groups/vision", change).AllMembers(), " ")
		}
		members(`{"members":["ann","bob"],"claim":"groups=vision","issuer":"staff","hosts":["box"]}`)
		n.ask("PUT", "/v1/issuers/guests", strings.Replace(staffIssuer, "id.test", "other.test", 1), 200)
		n.ask("POST", "/v1/sign-in/guests", signInBody("rc_guest", "1 guest groups=gpu groups=vision", ""), 200)
		n.signIn("rc_zoe", "1 zoe groups=vision", "")
		wantSame(t, members(`{"add":["eve"],"remove":["bob"]}`), "ann eve zoe")
		n.refuses(command.BadRequest, "PATCH", "/v1/groups/vision", adminToken, `{"remove":["bob"]}`)
		n.submitAs("rc_zoe", submitTrue)
		c.start(1)
		c.advance(time.Minute)
		c.finish(1, model.EndExited, 0, "")
		c.must(&command.GroupSet{Name: "all", Add: []string{"zoe"}})
		usage := fetchAs[wire.Usage](n, adminToken, "GET", "/v1/usage?by=group&daily=true", "")
		var got []string
		for _, row := range append(usage.Rows, usage.Total) {
			got = append(got, fmt.Sprint(row.Name, row.DeviceSeconds))
		}
		wantSame(t, got, []string{"all60", "vision60", "(none)0", "60"})
		n.signIn("rc_zoe", "1 zoe", `,"refresh":true`)
		wantSame(t, members(`{}`), "ann eve")
	})
}

func TestRefusalsOfIssuers(t *testing.T) {
	inBubble(t, func(_ *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.refuses(command.FeatureRefused, "PUT", "/v1/issuers/staff", adminToken, staffIssuer)
		n.refuses(command.FeatureRefused, "POST", "/v1/tokens", adminToken, `{"role":"client","valid_seconds":1}`)
		for _, code := range []command.Code{command.FeatureRefused, wire.CodeNotFound} {
			n.refuses(code, "DELETE", "/v1/issuers/none", adminToken, "")
			n.refuses(code, "PATCH", "/v1/people/none", adminToken, `{"unblock":true}`)
			if code == command.FeatureRefused {
				c.addIssuer()
			}
		}
		n.refuses(wire.CodeNotFound, "GET", "/v1/sign-in/none", "", "")
		n.refuses(wire.CodeIssuerUnavailable, "PUT", "/v1/issuers/staff", adminToken, `{"url":"down"}`)
		n.refuses(command.BadRequest, "PUT", "/v1/issuers/staff", adminToken, strings.Replace(staffIssuer, `"groups=gpu"`, "", 1))
		for token, code := range map[string]command.Code{"down": wire.CodeIssuerUnavailable, "forged": wire.CodeUnauthorized, "1 zoe groups=cpu roles=gpu": wire.CodeForbidden} {
			n.refuses(code, "POST", signInPath, "", signInBody("rc_zoe", token, ""))
		}
		for i := range model.MaxIssuers - 1 {
			n.ask("PUT", "/v1/issuers/"+strconv.Itoa(i), staffIssuer, 200)
		}
		n.refuses(command.LimitExceeded, "PUT", "/v1/issuers/more", adminToken, staffIssuer)
		for i := range 10 {
			c.token(strconv.Itoa(i), "ann", model.RoleClient, 0)
		}
		n.ask("PATCH", "/v1/settings", `{"max_tokens":10}`, 200)
		n.refuses(command.LimitExceeded, "POST", signInPath, "", signInBody("rc_zoe", "1 zoe groups=gpu", ""))
		c.lead("")
		n.refuses(wire.CodeNoLeader, "GET", signInPath, "", "")
	})
}

func TestAJoinCodeCanLastAWeek(t *testing.T) {
	withIssuer(t, func(_ *testing.T, c *cluster, n *node) {
		request := `{"hash":"` + hashOf("rc_code") + `","name":"ann","role":"client","join":true,"valid_seconds":`
		n.refuses(command.BadRequest, "POST", "/v1/tokens", adminToken, request+"604801}")
		n.ask("POST", "/v1/tokens", request+"604800}", 201)
		c.advance(167 * time.Hour)
		fetchAs[wire.Joined](n, "rc_code", "POST", "/v1/join", `{"hash":"`+hashOf("rc_ann")+`"}`)
	})
}

func TestTheUseOfATokenCostsOneWriteADay(t *testing.T) {
	withIssuer(t, func(t *testing.T, c *cluster, follower *node) {
		c.token("rc_ann", "ann", model.RoleClient, 0)
		c.token("rc_bob", "bob", model.RoleClient, 0)
		for _, n := range c.nodes {
			go RecordTokenUse(t.Context(), *n.config, n)
		}
		for _, through := range [][]*node{{follower}, {follower, c.nodes["c1"]}} {
			c.advance(24 * time.Hour)
			before := c.machine.View().Index()
			for range 3 {
				for _, n := range through {
					fetchAs[wire.Whoami](n, "rc_ann", "GET", "/v1/whoami", "")
				}
				time.Sleep(61 * time.Second)
			}
			wantSame(t, c.machine.View().Index()-before, 1)
			tokens := fetchAs[[]wire.Token](follower, adminToken, "GET", "/v1/tokens", "")
			wantSame(t, tokens[0].LastUsed+"|"+tokens[1].LastUsed, c.now.UTC().Format(time.DateOnly)+"|")
		}
		wantSame(t, len(follower.audits("").Changes), 0)
	})
}

func (c *cluster) allowSignOuts() {
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelSignOut})
	c.must(&command.FeatureRaise{Level: command.LevelSignOut})
}

func TestSignOutsAndClientSecretsNeedFeatureLevel8(t *testing.T) {
	withIssuer(t, func(t *testing.T, c *cluster, n *node) {
		withSecret := strings.Replace(staffIssuer, "{", `{"client_secret":"public",`, 1)
		n.ask("POST", "/v1/sign-in/staff", signInBody("rc_zoe", "1 zoe groups=gpu", ""), 200)
		n.refuses(command.FeatureRefused, "DELETE", "/v1/sign-in", "rc_zoe", "")
		n.refuses(command.FeatureRefused, "PUT", "/v1/issuers/staff", adminToken, withSecret)

		c.allowSignOuts()
		n.ask("PUT", "/v1/issuers/staff", withSecret, 200)
		if got := fetchAs[wire.Provider](n, "", "GET", "/v1/sign-in/staff", "").ClientSecret; got != "public" {
			t.Errorf("got the client secret %q, want %q", got, "public")
		}
		n.refuses(wire.CodeNotFound, "DELETE", "/v1/sign-in", adminToken, "")
		if resp, raw := n.do("DELETE", "/v1/sign-in", "rc_zoe", ""); resp.StatusCode != 200 {
			t.Fatalf("status %d, want 200: %s", resp.StatusCode, raw)
		}
		n.refuses(wire.CodeUnauthorized, "GET", "/v1/whoami", "rc_zoe", "")
	})
}
