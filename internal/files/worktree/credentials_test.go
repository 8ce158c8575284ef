package worktree

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestCredentialsAreLeftOutAndNamed(t *testing.T) {
	for _, c := range []struct{ name, script, env, dir, want, named string }{
		{name: "a home", script: `mk a .ssh/key .aws/credentials .aws/config .netrc .config/rc/logins.yaml`, want: ".aws/config .config/rc/ a", named: ".ssh .aws/credentials .netrc .config/rc/logins.yaml"},
		{name: "a copy of a home", script: `mk old/a old/.ssh/key old/.kube/config`, want: "old/.kube/ old/a", named: "old/.ssh old/.kube/config"},
		{name: "similar names", script: `mk .env/bin/python .env.example id_rsa.pub my.aws/credentials token`, want: ".env/bin/python .env.example id_rsa.pub my.aws/credentials token"},
		{name: "the place itself", script: `mk .ssh/key`, dir: ".ssh", named: "key"},
		{name: "below the place", script: `mk .ssh/sub/key .ssh/sub/old/key`, dir: ".ssh/sub", named: "key old"},
		{name: "below a linked place", script: `mk dot/keys/sub/k; ln -s "$PWD/dot/keys" ~/.ssh`, dir: "dot/keys/sub", named: "k"},
		{name: "added below the place", script: `mk .ssh/sub/key .ssh/sub/deploy; lines .ssh/sub/.rcignore '!deploy'`, dir: ".ssh/sub", want: "deploy", named: "key"},
		{name: "ignored anyway", script: `lines .gitignore .env; mk a .env`, want: "a"},
		{name: "tracked", script: `new; mk .env .ssh/config; save; mk .ssh/key .netrc`, want: ".env .ssh/config", named: ".ssh/key .netrc"},
		{name: "added", script: `lines .rcignore '!.env' '!.ssh/deploy' '!.aws/'; mk .env .ssh/deploy .ssh/key .aws/credentials`, want: ".aws/credentials .env .ssh/deploy", named: ".ssh/key"},
		{name: "an added directory", script: `lines .rcignore '/*' '!.ssh/' '!src/'; mk .ssh/key src/a src/.netrc`, want: ".ssh/key src/a", named: "src/.netrc"},
		{name: "settings of a project", script: `mk .env web/.npmrc`, want: ".env web/.npmrc", named: ".env web/.npmrc"},
		{name: "confirmed settings", script: `new; lines .rcignore '!.env'; mk .env.local; save; mk .env`, want: ".env .env.local"},
		{name: "settings of the home", script: `mk a .env .npmrc web/.env`, env: "HOME=.", want: "a web/.env", named: ".env .npmrc web/.env"},
		{name: "behind a link", script: `mk a dot/keys/k; ln -s "$PWD/dot/keys" ~/.ssh`, want: "a dot/", named: "dot/keys"},
		{name: "moved", script: `mk hf/token hf/model`, env: "HF_HOME=hf", want: "hf/model", named: "hf/token"},
		{name: "named by a variable", script: `mk a k.yaml`, env: "KUBECONFIG=k.yaml", want: "a", named: "k.yaml"},
		{name: "a login that is tracked and added", script: `new; lines .rcignore '!*'; mk a my.yaml logins.yaml ssh/id_ecdsa; save`, env: "RC_CONFIG=my.yaml", want: "a ssh/", named: "my.yaml logins.yaml ssh/id_ecdsa"},
		{name: "a login behind links", script: `mk a soft; mkdir ~/rc; ln -s "$PWD/soft" ~/rc/config.yaml; echo x > ~/rc/logins.yaml; ln ~/rc/logins.yaml hard`, want: "a", named: "soft hard"},
		{name: "refresh tokens", script: `s=c/sign-in-0123456789abcdef.json; mk $s $s.lock $s.42.tmp sign-in-fedcba9876543210.json sign-in-page.json; ln $s hard`, env: "RC_CONFIG=c/my.yaml", want: "c/ sign-in-page.json", named: "hard c/sign-in-0123456789abcdef.json"},
		{name: "copies of a login", script: `mk a.1.tmp my.yaml.1.tmp logins.yaml.23.tmp logins.yaml~ logins.yaml.bak .my.yaml.swp ssh/id_ecdsa.4.tmp`, env: "RC_CONFIG=my.yaml", want: "a.1.tmp ssh/", named: "logins.yaml.23.tmp"},
		{name: "the data of rcd", script: `mk credentials.json d/credentials.json d/admin-key.json`, env: "RCD_DATA=d", want: "credentials.json d/", named: "d/admin-key.json"},
		{name: "among many notes", script: `mk .netrc; for i in $(seq 30); do mkfifo p$i; done`, named: ".netrc"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(build(t, c.script))
			if variable, value, ok := strings.Cut(c.env, "="); ok {
				t.Setenv(variable, value)
			}
			tree := list(t, filepath.Join(".", c.dir))
			if got := names(tree); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			notes := strings.Join(tree.Notes, "\n")
			for name := range strings.FieldsSeq(c.named) {
				if !strings.Contains(notes, `"`+name+`"`) {
					t.Errorf("no note names %s: %s", name, notes)
				}
			}
			if c.named == "" && notes != "" {
				t.Errorf("got %q, want no note", notes)
			}
		})
	}
}

func TestACredentialIsNeitherIgnoredNorAChange(t *testing.T) {
	tree := list(t, build(t, `new; mk a; save; mk .netrc .ssh/key`))
	if modified := tree.Modified(t.Context()); tree.Files != 1 || tree.Ignored != 0 || modified {
		t.Errorf("%d files, %d ignored, modified %v; want 1, 0 and false", tree.Files, tree.Ignored, modified)
	}
}
