package stored

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/fsm/command"
	"rcd/internal/auth/signin"
	"rcd/wire"
)

// peopleDir contains a home directory for each person who has signed in.
const peopleDir = "people"

// issuer is the sign-in state that exists from feature level 7 on. An archive has one issuer in its
// snapshot, and one only in its log.
type issuer struct {
	Name    string `json:"name"`
	Member  string `json:"member"`  // has a saved login, and belongs to a group through a claim
	Blocked string `json:"blocked"` // has a saved login that was revoked
}

// as runs rc with only a person's saved login, and returns stdout and stderr.
func (s *site) as(person string, args ...string) (string, error) {
	home := s.path(peopleDir, person)
	must(s.t, os.MkdirAll(home, 0o700))
	out, err := s.command(s.t.Context(), []string{"HOME=" + home}, s.bin.RC, args...).CombinedOutput()
	return string(out), err
}

func (s *site) signIn(p *provider, issuerName, account string) (string, error) {
	issuers := read[[]wire.Issuer](s, "/v1/issuers")
	i := slices.IndexFunc(issuers, func(i wire.Issuer) bool { return i.Name == issuerName })
	if i < 0 {
		s.t.Fatalf("the issuer %q is missing from %+v", issuerName, issuers)
	}
	p.next <- account
	return s.as(account, "login", issuers[i].Link, "--flow", "device")
}

// leaveIssuer adds an issuer and its people.
func (w *writer) leaveIssuer(p *provider, name string) {
	if !w.supports(command.LevelSignIn) {
		return
	}
	i := issuer{Name: name, Member: "zoe-" + name, Blocked: "eve-" + name}
	set := []string{"issuer", "set", name, providerURL, "--client", "rc", "--name-claim", "name", "--require", "groups=gpu"}
	if w.supports(command.LevelClientSecret) {
		set = append(set, "--client-secret", "public-"+name)
	}
	w.admin(set...)
	w.admin("group", "set", "staff-"+name, "--issuer", name, "--claim", "groups=gpu")
	w.admin("group", "set", "staff-"+name, "--add", "ann")
	for _, person := range []string{i.Member, i.Blocked} {
		if out, err := w.signIn(p, name, person); err != nil {
			w.t.Fatalf("sign in as %s: %v\n%s", person, err, out)
		}
	}
	w.admin("issuer", "bind", i.Member)
	w.admin("issuer", "bind", "bound-"+name, "--issuer", name, "--subject", "subject-"+name)
	w.admin("token", "revoke", i.Blocked)
	w.Issuers = append(w.Issuers, i)
}

// useSignIns requires that saved logins can be refreshed, and that blocks and name bindings still apply.
func (o *opened) useSignIns() {
	if o.oldLevel() < command.LevelSignIn {
		return
	}
	if len(o.old.Issuers) != 2 {
		o.t.Fatalf("the archive has %d issuers, want 2", len(o.old.Issuers))
	}
	p := startProvider(o.t)
	for _, i := range o.old.Issuers {
		record := o.expireSignIn(i.Member)
		if out, err := o.as(i.Member, "whoami"); err != nil || !strings.Contains(out, i.Member) {
			o.t.Errorf("the saved login of %s does not work: %v\n%s", i.Member, err, out)
		}
		if refreshed, err := signin.Read(record); err != nil || refreshed.IsDue() {
			o.t.Errorf("the saved login of %s was not refreshed: %v", i.Member, err)
		}
		if out, err := o.as(i.Blocked, "whoami"); err == nil || !strings.Contains(out, "revoked") {
			o.t.Errorf("%s is no longer blocked: %v\n%s", i.Blocked, err, out)
		}
		if out, err := o.signIn(p, i.Name, i.Member+"/2"); err == nil || !strings.Contains(out, "is taken") {
			o.t.Errorf("the name %s is no longer bound: %v\n%s", i.Member, err, out)
		}
	}
}

// expireSignIn forces a refresh even if the archive is new. It returns the path of the refresh record.
func (o *opened) expireSignIn(person string) string {
	paths, err := filepath.Glob(o.path(peopleDir, person, ".config", "rc", "sign-in-*.json"))
	if err != nil || len(paths) != 1 {
		o.t.Fatalf("%s has the refresh records %q, want one: %v", person, paths, err)
	}
	text, err := os.ReadFile(paths[0])
	must(o.t, err)
	fields := decode[map[string]any](o.t, string(text))
	fields["expires"] = time.Now().Add(-time.Hour)
	text, err = json.Marshal(fields)
	must(o.t, err)
	must(o.t, os.WriteFile(paths[0], text, 0o600))
	return paths[0]
}

// withoutSignIns removes the sign-in tokens from a token list. Unlike other tokens, they also expire
// while the cluster is stopped.
func (o *opened) withoutSignIns(list string) string {
	text, err := json.Marshal(slices.DeleteFunc(decode[[]json.RawMessage](o.t, list), func(token json.RawMessage) bool {
		return decode[wire.Token](o.t, string(token)).Issuer != ""
	}))
	must(o.t, err)
	return string(text)
}

// comparePeople permits only one change: an active sign-in may have expired.
func (o *opened) comparePeople(old string) {
	expired := strings.NewReplacer(`"access":"active"`, `"access":"lapsed"`)
	compare(o.t, o.asked+": people", expired.Replace(old), expired.Replace(o.get("/v1/people")))
}
