package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/auth/adminkey"
	"rcd/internal/auth/login"
	"rcd/internal/disk/durable"
	"rcd/internal/net/pki"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// Config is the access to a cluster. Its Err has the exit code and the next step of rc.
type Config struct {
	login.Config
	Env   func(string) string // locates the stored logins
	Clock *client.Clock       // shared by all clients; may be nil

	// Follows means that the command follows a job, so none of its clients may give up because the cluster is
	// overloaded. Otherwise it could exit without the job's results.
	Follows bool
	// Overloaded, if not nil, receives client.NoticeOverloaded from each client that was created
	// without its own client.Options.Notify.
	Overloaded func(client.Notice)

	shared *shared // nil unless the Config comes from Load
}

// shared is what all copies of a Config have in common, so that a command connects to the cluster
// and asks for the token's name only once.
type shared struct {
	mu     sync.Mutex     // guards client
	client *client.Client // owns the connections until the process exits; nil before NewClient

	tokenName atomic.Pointer[string] // nil before Owner has asked
}

// Load reads flag, environment and file. A missing file counts as empty, and
// so does an invalid file, with a warning.
func Load(flag string, env func(string) string, stderr io.Writer) Config {
	c := Config{Config: login.Load(flag, env, identify), Env: env, shared: &shared{}}
	if c.FileErr != nil {
		fmt.Fprintf(stderr, "rc: warning: ignoring the configuration file: %v\n", c.FileErr)
	}
	switch {
	case errors.Is(c.Err, login.ErrNoCluster) && c.FileErr != nil:
		c.Err = &failure.Usage{Text: "the configuration file cannot be read; correct it, or set RC_CONTROLLER and RC_TOKEN", Verb: "context"}
	case errors.Is(c.Err, login.ErrNoCluster):
		c.Err = &failure.Usage{Text: c.Err.Error(), Verb: "login"}
	case errors.As(c.Err, new(login.PinError)):
		c.Err = &failure.Usage{Text: c.Err.Error(), Verb: "context"}
	case errors.As(c.Err, new(login.NoContextError)):
		c.Err = failure.NotFound(human.Clean(c.Err.Error()), suggest.RC("List the contexts", "context", "list"))
	case errors.As(c.Err, new(login.ForeignError)):
		c.Err = failure.Forbidden(human.Clean(c.Err.Error()))
	}
	return c
}

// identify implements login.Identify.
func identify(conf login.Config) (string, error) {
	c, err := client.New(client.Options{Controllers: conf.Controllers, Token: conf.Token, Pin: conf.Pin})
	if err != nil {
		return "", err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), login.IdentifyTimeout)
	defer cancel()
	switch who, err := c.Whoami(ctx); {
	case err == nil:
		return who.Name, nil
	case !errors.Is(err, client.ErrForbidden):
		return "", fmt.Errorf("find out whose login the context %q is: %w", conf.Context, err)
	}
	return "", nil
}

// NewClient returns a client for the cluster. The clients of a Config from Load, and of its copies,
// share their connections; see client.Client.With for the options that apply.
func (conf Config) NewClient(o client.Options) (*client.Client, error) {
	if conf.shared == nil || conf.Err != nil {
		return conf.NewSeparateClient(o)
	}
	conf.shared.mu.Lock()
	defer conf.shared.mu.Unlock()
	if conf.shared.client == nil {
		c, err := conf.NewSeparateClient(client.Options{})
		if err != nil {
			return nil, err
		}
		conf.shared.client = c
	}
	return conf.shared.client.With(conf.WithDefaults(o)), nil
}

// WithDefaults adds the options that apply to every client of the command.
func (conf Config) WithDefaults(o client.Options) client.Options {
	o.Umask, o.PrivateGroup = Umask, PrivateGroup()
	if o.Clock == nil {
		o.Clock = conf.Clock
	}
	if conf.Follows {
		o.OverloadTimeout = -1
	}
	if o.Notify == nil && conf.Overloaded != nil {
		o.Notify = func(n client.Notice) {
			if n.Kind == client.NoticeOverloaded {
				conf.Overloaded(n)
			}
		}
	}
	return o
}

// NewSeparateClient returns a client with its own connections. The caller must close it.
func (conf Config) NewSeparateClient(o client.Options) (*client.Client, error) {
	if conf.Err != nil {
		return nil, conf.Err
	}
	o = conf.WithDefaults(o)
	o.Controllers, o.Token, o.Pin = conf.Controllers, conf.Token, conf.Pin
	stored := login.NewUpdater(conf.Env, conf.Pin, conf.Controllers)
	o.PinChanged, o.ControllersChanged = stored.SetPin, stored.SetControllers
	if conf.Env != nil {
		o.LoginsFile = login.LoginsPath(conf.Env)
	}
	// Without a pin, the token could reach a machine that has since got such an address.
	if cache, err := os.UserCacheDir(); err == nil && conf.Context != "" && conf.Pin != (pki.Pin{}) {
		o.AddressFile = filepath.Join(cache, "rc", "addresses.json")
	}
	addOtherControllers(&o)
	c, err := client.New(o)
	if err != nil {
		return nil, &failure.Usage{Text: conf.From.Controllers + ": " + err.Error(), Verb: "context"}
	}
	return c, nil
}

// addOtherControllers lets a user of a controller's socket reach the other controllers, too. Without a
// readable key next to the socket, only that controller is used.
func addOtherControllers(o *client.Options) {
	if len(o.Controllers) != 1 {
		return
	}
	socket, ok := strings.CutPrefix(o.Controllers[0], "unix:")
	if !ok {
		return
	}
	key, err := adminkey.Read(filepath.Dir(socket))
	if err != nil {
		return
	}
	// A controller leaves its socket when it stops, so a missing one means that the disk had no room for it.
	if _, err := os.Lstat(socket); errors.Is(err, os.ErrNotExist) && key.Own != "" {
		o.Controllers = slices.Concat(o.Controllers, []string{key.Own})
	}
	o.Controllers, o.DialController = slices.Concat(o.Controllers, key.Others), key.Dial
}

// Owner returns the submitter under which the cluster stores the jobs of this user: the name of the
// token if it has one, whatever rc claims.
func (conf Config) Owner(ctx context.Context, c *client.Client, claimed string) (string, error) {
	if !strings.HasPrefix(conf.Token, wire.TokenPrefix) {
		return claimed, nil
	}
	known := &cmp.Or(conf.shared, &shared{}).tokenName
	if name := known.Load(); name != nil {
		return human.FirstOf(*name, claimed), nil
	}
	who, err := c.Whoami(ctx)
	if err != nil {
		return "", err
	}
	known.Store(&who.Name)
	return human.FirstOf(who.Name, claimed), nil
}

// ReplaceFile replaces the content of a file. It follows links and keeps the mode,
// because the file may contain a token.
func ReplaceFile(path string, data []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, data, info.Mode().Perm())
}
