package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/cmd/rcd/internal/sdnotify"
	"rcd/controller"
	"rcd/controller/copies"
	"rcd/internal/net/localsock"
	"rcd/internal/text/textfile"
	"rcd/model"
	"rcd/raftnode"
)

// serveRun is the command that runs a controller.
const serveRun = "serve"

// serveCmd contains the settings of a controller; see setting for the tags.
type serveCmd struct {
	Config            string   `short:"c" type:"path" placeholder:"FILE" help:"Configuration file. Default: /etc/rc/controller.yaml, if it exists."`
	Data              string   `type:"path" placeholder:"DIR" help:"Directory for this controller's Raft log, snapshots and credentials. Default: /var/lib/rcd for root, otherwise ~/.local/share/rcd."`
	ID                string   `placeholder:"ID" help:"Permanent controller ID, such as c1. Default: the hostname at first startup."`
	Rack              string   `reload:"" placeholder:"NAME" help:"This controller's rack, such as r7. Lets rc status report whether the cluster would survive a rack failure."`
	Lead              bool     `default:"true" negatable:"" reload:"" help:"Make this controller a regular candidate for leader. If false, it is a tie-breaker: it votes, but is the last choice for leading and for storing job data."`
	Listen            string   `default:":7400" placeholder:"HOST:PORT" help:"Listen address for clients, agents and other controllers. Default: port 7400 on all interfaces."`
	Advertise         string   `placeholder:"HOST:PORT" help:"Address that other machines use to reach this controller, if different from --listen."`
	HTTP              string   `name:"http" placeholder:"HOST:PORT" help:"Additional HTTPS listen address, for clients only."`
	HTTPCert          string   `name:"http-cert" type:"path" reload:"" placeholder:"FILE" help:"TLS certificate file (PEM) for the --http address, for example from a public CA. Reloaded when the file changes."`
	HTTPKey           string   `name:"http-key" type:"path" reload:"" placeholder:"FILE" help:"Private key file for --http-cert. Must be readable by the service account, rcd."`
	PlainHTTP         string   `name:"plain-http" placeholder:"HOST:PORT" help:"Additional unencrypted listen address for clients."`
	BootstrapExpect   int      `default:"0" placeholder:"N" help:"Number of controllers (1, 3 or 5) that form a new cluster if none exists."`
	Join              []string `placeholder:"ID=HOST:PORT,…" help:"Controller addresses. For a new cluster, give every controller the same complete list. For an existing cluster, list the peers whose addresses have changed."`
	EventsTokenURL    bool     `name:"events-token-in-url" reload:"" help:"Let browsers pass an access token in the /v1/events URL. URLs can leak into logs and browser histories."`
	WebhookURL        string   `name:"webhook-url" env:"RC_WEBHOOK_URL" reload:"" secret:"" placeholder:"URL" help:"URL that receives device and job events, such as a Slack or Mattermost webhook. Use the same URL on every controller."`
	WebhookFormat     string   `name:"webhook-format" default:"json" reload:"" placeholder:"json|text|teams" help:"Webhook payload format. Use teams for a Microsoft Teams card, or text for services that accept only a text field, such as Google Chat."`
	WebhookSecretFile string   `name:"webhook-secret-file" type:"path" reload:"" placeholder:"FILE" help:"File containing the webhook signing secret (at least 16 bytes)."`
	OutputCopies      string   `name:"output-copies" default:"20%" reload:"" placeholder:"SIZE" help:"Disk space for job logs in the data directory: a percentage (default 20%), a size (500G) or 0. The oldest logs are deleted first. No logs are stored while free space is below both 2 GiB and 10%."`
	BundleSpace       string   `name:"bundle-space" default:"20%" reload:"" placeholder:"SIZE" help:"Disk space for uploaded project files and results in the data directory: a percentage (default 20%), a size (500G) or 0. Unused files are deleted first. Uploads are rejected while free space is below both 2 GiB and 10%."`
	BackupDir         string   `name:"backup-dir" type:"path" placeholder:"DIR" help:"Directory for automatic backups of the cluster state. Backups contain the cluster secret and job environment variables."`
	BackupEvery       string   `name:"backup-every" default:"24h" placeholder:"D" help:"Time between backups, at least 1m."`
	BackupKeep        int      `name:"backup-keep" default:"14" placeholder:"N" help:"Number of backups that this controller keeps in --backup-dir."`
	MaxFeatureLevel   int      `name:"max-feature-level" reload:"" placeholder:"N" help:"Cap the cluster's feature level (the version of its state machine) so that you can roll back an upgrade. Setting this on one controller is enough. Default: no limit."`
	RaftMultiplier    float64  `default:"1" placeholder:"X" help:"Multiplier for the 400 ms Raft timeouts."`

	ClusterKey    string   `hidden:"" secret:"" help:"Secret shared by all controllers, at least 32 characters. Used only by controllers set up without a join code."`
	Tokens        []string `hidden:"" secret:"" sep:"none" env:"RC_TOKENS" reload:"" help:"Static access tokens for automated installations, as TOKEN:ROLE. ROLE is client, agent, viewer, caller or admin. In the environment variable, separate entries with commas."`
	WebhookSecret string   `hidden:"" secret:"" env:"RC_WEBHOOK_SECRET" reload:"" help:"Webhook signing secret. Ignored if --webhook-secret-file is set."`

	file     string    // configuration file, which may not exist
	settings []setting // with the current values
	notices  []string  // problems that an operator should correct
	// numericID is the ID in the file as a number, such as 1 for 01, or "".
	numericID string
}

// Help is shown by rcd serve --help.
func (serveCmd) Help() string {
	return `Without flags, the first start creates a cluster of one controller and prints a join
code. To add a controller, run rcd join with the code on another host, and then rcd serve.
A controller that has lost its data directory does not create another cluster.

On this host, root and the controller's Unix user can run rc as admins without a token.

Each flag has a configuration file key, such as http_cert for --http-cert. Flags override
environment variables, which override the file. Send SIGHUP to reload the file. The
controller logs which keys require a restart. To validate the file: rcd config check

These secrets have no flag, because other users can see the command line:
  cluster_key     RCD_CLUSTER_KEY, shared by all controllers (at least 32 characters);
                  only used without a join code
  tokens          RC_TOKENS, as TOKEN:ROLE,… (client, agent, viewer, caller or admin)
  webhook_secret  RC_WEBHOOK_SECRET, instead of --webhook-secret-file

Examples:
  rcd serve
  rcd serve --advertise gpu-1.example.com:7400

  Three controllers with a shared key (use the same --join list on each):
    rcd serve --id c1 \
      --bootstrap-expect 3 --join c1=gpu-1:7400,c2=gpu-2:7400,c3=gpu-3:7400

  An additional address for browsers, with a certificate that they accept:
    rcd serve --http :443 --http-cert cert.pem --http-key key.pem`
}

func (c *serveCmd) Run(s *session) error {
	hideSecrets(s.logger)
	unix.Umask(0o077) // raft creates snapshots, which contain the environment of jobs, with mode 0666
	if err := coarsenTimers(); err != nil {
		s.logger.Debug("timer slack not set", "err", err)
	}
	manager := serviceManager(s.logger)
	config, err := c.config()
	if err != nil {
		return err
	}
	for _, notice := range c.notices {
		s.logger.Warn("configuration", "notice", notice)
	}
	node, err := controller.New(config, controller.Deps{Logger: s.logger})
	if err != nil {
		return explainDamage(c.located(err), config)
	}
	remove, err := proc.WritePIDFile(filepath.Join(c.Data, proc.PIDFile))
	switch {
	case err == nil:
		defer remove()
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT): // the controller is needed to free the disk
		s.logger.Warn("starting without a PID file, because the disk is full", "err", err)
	default:
		return errors.Join(err, node.Close())
	}
	manager.Send(sdnotify.Ready)
	defer manager.Send(sdnotify.Stopping)
	var wait sync.WaitGroup
	defer wait.Wait()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	wait.Go(func() { paceCollector(ctx) })
	wait.Go(func() { recordMember(ctx, s.logger, node, config) })
	wait.Go(func() { invite(ctx, s, node, c.Data) })
	wait.Go(func() { c.reloads(ctx, s, manager, node) })
	return node.Run(ctx)
}

// config returns the configuration of the controller, and sets the defaults that depend on the host. It
// changes no files. Errors about settings in the file contain the line.
func (c *serveCmd) config() (controller.Config, error) {
	if c.Data == "" {
		c.Data = localsock.ControllerDirs()[0]
	}
	if c.ID == "" {
		var err error
		if c.ID, err = defaultID(c.Data); err != nil {
			return controller.Config{}, err
		}
	}
	if stored, _ := raftnode.Stored(c.Data); stored != "" && stored == c.numericID && stored != c.ID {
		// Released versions read the ID as a number, and it is permanent.
		if i := slices.IndexFunc(c.settings, func(s setting) bool { return s.Name == "id" && s.from == fromFile }); i >= 0 {
			c.notices = append(c.notices, fmt.Sprintf("%s:%d: the controller keeps its ID; write id: %s", c.file, c.settings[i].line, stored))
			c.ID = stored
		}
	}
	config := controller.Config{
		NodeID:           c.ID,
		Rack:             c.Rack,
		TieBreaker:       !c.Lead,
		DataDir:          c.Data,
		Listen:           c.Listen,
		HTTP:             c.HTTP,
		HTTPCert:         c.HTTPCert,
		HTTPKey:          c.HTTPKey,
		PlainHTTP:        c.PlainHTTP,
		Advertise:        c.Advertise,
		BootstrapExpect:  c.BootstrapExpect,
		RaftMultiplier:   c.RaftMultiplier,
		MaxFeatureLevel:  c.MaxFeatureLevel,
		EventsTokenInURL: c.EventsTokenURL,
		WebhookURL:       c.WebhookURL,
		WebhookFormat:    c.WebhookFormat,
		Tokens:           strings.Join(c.Tokens, ","),
		ClusterKey:       c.ClusterKey,
		Version:          build(),
	}
	var err error
	if config.Join, err = parseJoin(c.Join); err != nil {
		return config, c.located(&controller.FlagError{Flags: []string{"join"}, Err: err})
	}
	if config.OutputCopies, err = copies.ParseLimit(c.OutputCopies); err != nil {
		return config, c.located(&controller.FlagError{Flags: []string{"output-copies"}, Err: fmt.Errorf("--output-copies: %w", err)})
	}
	bundleSpace, err := copies.ParseLimit(c.BundleSpace)
	if err != nil {
		err = fmt.Errorf("--bundle-space: invalid limit %q; use a percentage of the disk up to 90%%, a size of at least 1M such as 500G, or 0 to store no files", c.BundleSpace)
		return config, c.located(&controller.FlagError{Flags: []string{"bundle-space"}, Err: err})
	}
	config.BundleSpace = &bundleSpace
	config.Backups = controller.Backups{Dir: c.BackupDir, Keep: c.BackupKeep}
	if config.Backups.Every, err = model.ParseDuration(c.BackupEvery); err != nil {
		return config, c.located(&controller.FlagError{Flags: []string{"backup-every"}, Err: fmt.Errorf("--backup-every: %w", err)})
	}
	if config.WebhookSecret, err = c.webhookSecret(); err != nil {
		return config, c.located(&controller.FlagError{Flags: []string{"webhook-secret-file"}, Err: err})
	}
	if err = config.Check(); err == nil || errors.Is(err, controller.ErrNoClusterKey) {
		if err := cmp.Or(c.startable(), checkMember(config)); err != nil {
			return config, err
		}
	}
	return config, c.located(err)
}

// defaultID returns the ID with which a data directory was created, or the host name. The host name
// may change later.
func defaultID(dir string) (string, error) {
	if id, _ := raftnode.Stored(dir); id != "" {
		return id, nil
	}
	name, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("read the host name: %w; set --id", err)
	}
	name, _, _ = strings.Cut(name, ".")
	return name, nil
}

// invite prints how to add controllers to a cluster that this process has created.
func invite(ctx context.Context, s *session, node *controller.Controller, data string) {
	invitation, err := node.Invite(ctx)
	if invitation != nil && invitation.LoopbackOnly() {
		s.logger.Warn(invitation.Advice())
	}
	switch {
	case ctx.Err() != nil || invitation == nil && err == nil:
	case err != nil:
		s.logger.Warn("no join code for other controllers; create one with rc token create --role controller --name controller", "err", err)
	case s.format == logJSON: // not with s.logger, whose level could hide it
		s.format.logger(s.stdout, nil).Info("this host is now a cluster of one controller; run rcd join with the code on two other hosts within an hour, and then rcd serve",
			"join_code", invitation.String(), "socket", filepath.Join(data, localsock.ControllerFile))
	default:
		fmt.Fprintf(s.stdout, `This host is now a cluster of one controller. For a cluster that survives the loss of
a host, run this on two other hosts within an hour, and then rcd serve:

  rcd join %s

To add GPU hosts and users, see: rc token create --help
`, invitation)
		if !slices.Contains(localsock.ControllerDirs(), data) {
			fmt.Fprintf(s.stdout, "On this host, rc needs: export RC_CONTROLLER=unix:%s\n", filepath.Join(data, localsock.ControllerFile))
		}
	}
}

var errSecretAlone = errors.New("--webhook-secret-file requires --webhook-url")

var errJoin = errors.New("--join requires ID=HOST:PORT pairs, such as --join c1=10.0.0.1:7401,c2=10.0.0.2:7401")

func parseJoin(pairs []string) ([]raftnode.Peer, error) {
	var peers []raftnode.Peer
	for _, pair := range pairs {
		if pair == "" {
			continue
		}
		id, addr, ok := strings.Cut(pair, "=")
		if !ok || id == "" || addr == "" {
			return nil, fmt.Errorf("%w (not %q)", errJoin, pair)
		}
		peers = append(peers, raftnode.Peer{ID: id, Addr: addr})
	}
	return peers, nil
}

// webhookSecret returns the secret for signing webhooks, or "".
func (c *serveCmd) webhookSecret() (string, error) {
	if c.WebhookSecretFile == "" {
		return c.WebhookSecret, nil
	}
	if c.WebhookURL == "" {
		return "", errSecretAlone
	}
	raw, err := textfile.ReadFile(c.WebhookSecretFile, textfile.MaxSize)
	if err != nil {
		return "", fmt.Errorf("read --webhook-secret-file: %w", err)
	}
	secret, err := textfile.Secret(raw)
	if err != nil {
		return "", fmt.Errorf("--webhook-secret-file %s: %w", c.WebhookSecretFile, err)
	}
	if secret == "" {
		return "", fmt.Errorf("--webhook-secret-file %s is empty; write a secret of at least 16 bytes to it, for example from: openssl rand -hex 32", c.WebhookSecretFile)
	}
	return secret, nil
}
