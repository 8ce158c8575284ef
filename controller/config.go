package controller

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"rcd/controller/api/auth"
	"rcd/controller/copies"
	"rcd/controller/webhook"
	"rcd/fsm"
	"rcd/internal/clock"
	"rcd/internal/net/pki"
	"rcd/internal/text/textfmt"
	"rcd/raftnode"
)

// Config configures a controller.
type Config struct {
	NodeID          string
	DataDir         string
	Listen          string // for other controllers, agents and clients
	HTTP            string // for clients only; may be ""
	HTTPCert        string // files with the certificate for HTTP and its key; "": that of the cluster
	HTTPKey         string
	PlainHTTP       string // for clients, without TLS; may be ""
	BootstrapExpect int
	Join            []raftnode.Peer // all controllers, including this one
	// JoinCluster and Advertise are the fields JoinCluster and Address of raftnode.Config.
	JoinCluster    raftnode.JoinCluster
	Advertise      string
	RaftMultiplier float64 // 0 means 1
	Tokens         string  // RC_TOKENS
	ClusterKey     string  // RCD_CLUSTER_KEY; the credentials in DataDir override it
	Version        string
	Rack           string // may be ""
	// EventsTokenInURL is the result of the function in api.Config.
	EventsTokenInURL bool
	// WebhookURL, unless "", receives a POST for each event of a device or job, signed with
	// WebhookSecret unless that is "". All controllers need the same values.
	WebhookURL    string
	WebhookSecret string
	// WebhookFormat is "json" or "" for all fields, "text" for a chat that accepts only the field text,
	// or "teams" for Microsoft Teams.
	WebhookFormat string
	// OutputCopies limits the size of the local output copies. The zero value disables them.
	OutputCopies copies.Limit
	// BundleSpace limits the size of the stored files of jobs. Nil means 20 % of the disk.
	BundleSpace *copies.Limit
	Backups     Backups
	// MaxFeatureLevel, unless 0, prevents that the leader raises the feature level above it.
	MaxFeatureLevel int
	// TieBreaker makes the controller the last choice as a leader, and for the data of hosts and clients.
	TieBreaker bool

	created bool // this process has created the secret of a new cluster
}

// Deps are dependencies that tests replace. The zero value selects the real ones.
type Deps struct {
	Logger *slog.Logger
	// Listener and PlainListener replace the listeners on Config.Listen and Config.PlainHTTP. New owns
	// them.
	Listener      net.Listener
	PlainListener net.Listener
	// Clock replaces the system clock.
	Clock clock.Clock
	// DialContext opens connections to other controllers.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// WebhookPause replaces the pause of one second after a failed webhook.
	WebhookPause time.Duration
	// Disk replaces the function that returns the size and the free space of the disk for output
	// copies and bundles.
	Disk func(dir string) (size, free int64, err error)
	// BeforeRaftWrite is called before each disk write that Raft waits for, so that tests can
	// simulate a slow disk. It can be nil. See raftnode.Deps.BeforeWrite.
	BeforeRaftWrite func()
	// CopyBytes replaces the limit of 1 GiB for the copy of one output.
	CopyBytes int64
	// Table contains the options of the lease table.
	Table fsm.Options
	// Replica, unless nil, wraps the lease table for tests that damage a replica.
	Replica func(raftnode.StateMachine) raftnode.StateMachine
}

// maxNodeID limits the ID of a controller, in bytes. Every connection starts with it.
const maxNodeID = 64

// maxRack limits the rack of a controller, in bytes. It shares a report of 512 bytes with the address.
const maxRack = 64

var (
	// ErrNoClusterKey means that a controller of several has no secret of the cluster.
	ErrNoClusterKey = errors.New("RCD_CLUSTER_KEY is not set; set the same secret of at least 32 characters on every controller, for example from: openssl rand -hex 32")
	errShortToken   = errors.New("RC_TOKENS has a token with less than 16 bytes, which is possible only if all addresses are on loopback; create tokens with: openssl rand -hex 16")
	errBadID        = errors.New("invalid controller ID; use UTF-8 text of at most 64 bytes, such as c1")
	errHTTPCert     = errors.New("--http, --http-cert and --http-key belong together; give all three, or only --http")
	errMaxLevel     = errors.New("--max-feature-level is negative; use the level that rc version shows")
	errNoID         = errors.New("a controller needs an ID, a data directory and two addresses")
)

// FlagError is an invalid value of flags of rcd serve, or an impossible combination.
type FlagError struct {
	Flags []string // without --, the one to correct first
	Err   error
}

func (e *FlagError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *FlagError) Unwrap() error { return e.Err }

// Check returns nil if New would accept the configuration. It reads files but changes nothing, and
// connects to nothing. Errors about the values of flags are a *FlagError.
func (c Config) Check() error {
	_, err := c.check()
	if err == nil || errors.Is(err, ErrNoClusterKey) { // the service may have a key that the caller lacks
		if _, err := c.certificate(slog.New(slog.DiscardHandler)); err != nil {
			return err
		}
	}
	return err
}

func (c Config) check() (auth.Tokens, error) {
	var tokens auth.Tokens
	invalid := func(err error, flags ...string) (auth.Tokens, error) {
		return auth.Tokens{}, &FlagError{Flags: flags, Err: err}
	}
	if c.NodeID == "" || c.DataDir == "" {
		return tokens, errNoID
	}
	if !utf8.ValidString(c.NodeID) || len(c.NodeID) > maxNodeID {
		return invalid(errBadID, "id")
	}
	if len(c.Rack) > maxRack || !utf8.ValidString(c.Rack) || textfmt.Line(c.Rack) != c.Rack || strings.TrimSpace(c.Rack) != c.Rack {
		return invalid(fmt.Errorf("--rack: invalid name %q; use one line of at most %d bytes without spaces around it, such as r7", c.Rack, maxRack), "rack")
	}
	if (c.HTTPCert == "") != (c.HTTPKey == "") || c.HTTPCert != "" && c.HTTP == "" {
		return invalid(errHTTPCert, "http-cert", "http-key")
	}
	if err := c.checkRaft(); err != nil {
		return tokens, err
	}
	if c.ClusterKey != "" && len(c.ClusterKey) < pki.MinSecret {
		return invalid(fmt.Errorf("RCD_CLUSTER_KEY: %w", pki.ErrShortSecret), "cluster-key")
	}
	if c.Tokens != "" {
		var err error
		if tokens, err = auth.ParseTokens(c.Tokens); err != nil {
			return invalid(err, "tokens")
		}
		if tokens.Short() && !c.local() {
			return invalid(errShortToken, "tokens")
		}
	}
	if err := c.checkWebhooks(); err != nil {
		return tokens, err
	}
	if c.MaxFeatureLevel < 0 {
		return invalid(errMaxLevel, "max-feature-level")
	}
	if err := c.Backups.check(); err != nil {
		return invalid(err, "backup-every", "backup-keep")
	}
	if _, err := os.Stat(filepath.Join(c.DataDir, credentialsFile)); c.ClusterKey == "" && len(c.Join) > 1 && err != nil {
		return tokens, ErrNoClusterKey
	}
	return tokens, nil
}

// checkRaft returns the first error in the configuration of Raft, with the flags that it is about.
func (c Config) checkRaft() error {
	part := raftnode.Config{NodeID: c.NodeID, Dir: c.DataDir}
	if err := part.Check(); err != nil {
		return &FlagError{Flags: []string{"id"}, Err: err}
	}
	part.Multiplier = c.RaftMultiplier
	if err := part.Check(); err != nil {
		return &FlagError{Flags: []string{"raft-multiplier"}, Err: err}
	}
	if _, cluster := raftnode.Stored(c.DataDir); cluster != "" && c.BootstrapExpect == 0 {
		return nil // the list helps to find controllers that have moved, and can be incomplete
	}
	part.BootstrapExpect, part.Join = c.BootstrapExpect, c.Join
	if err := part.Check(); err != nil {
		return &FlagError{Flags: []string{"join", "bootstrap-expect"}, Err: err}
	}
	return nil
}

// certificate returns the certificate for HTTP, or nil for that of the cluster.
func (c Config) certificate(log *slog.Logger) (certificate, error) {
	if c.HTTPCert == "" {
		return nil, nil
	}
	files, err := pki.Files(c.HTTPCert, c.HTTPKey, log)
	if err != nil {
		return nil, &FlagError{Flags: []string{"http-cert", "http-key"}, Err: fmt.Errorf("--http-cert: %w", err)}
	}
	return files, nil
}

// certificate is tls.Config.GetCertificate.
type certificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error)

// local reports whether only this machine can connect.
func (c Config) local() bool {
	return onLoopback(c.Listen) && onLoopback(c.HTTP) && onLoopback(c.PlainHTTP)
}

// onLoopback reports whether only this machine can connect to an address, or it is not used.
func onLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return address == "" || err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

// Intervals and limits of a controller.
const (
	sweepEvery     = time.Second      // interval of the leader's checks for silence
	pruneEvery     = 10 * time.Second // interval of its checks for rows to prune
	pruneTime      = time.Second      // longest time for these rows
	contactEvery   = time.Second      // interval of a follower's contact reports
	memberInterval = time.Second      // interval of the leader's checks of the controllers
	alarmEvery     = time.Minute      // interval at which alarms are logged again
	// maxTickDelay is the delay of a tick after which the process counts as paused. Silence during
	// a pause proves nothing.
	maxTickDelay = 3 * time.Second
	// unreachableAfter is how long a leader without reports from a majority keeps leadership:
	// several missed reports, but less than the timeout of a client.
	unreachableAfter = 5 * time.Second
	// unreachablePause is how long a controller that gave up leadership because of that keeps it the
	// next time. If no leader is reachable, more transfers only interrupt the agents.
	unreachablePause = time.Minute
	// maxClockSkew is the maximum difference between two clocks without an alarm. Synchronized clocks differ by less than 0.1 s.
	maxClockSkew = 2 * time.Second
	// minClockDifference is the smallest difference that is shown.
	minClockDifference = 100 * time.Millisecond
	// clocksWrongFor is how long they must differ, because a report that arrives late looks like a difference.
	clocksWrongFor = 10 * time.Second
	clockFresh     = time.Minute
)

// minWebhookSecret is the minimum length of a secret, in bytes. Shorter secrets could be guessed
// from one signature.
const minWebhookSecret = 16

var errWebhookSecret = errors.New("the webhook secret is too short; use at least 16 bytes, for example from: openssl rand -hex 32")

func (c Config) webhookReceiver() webhook.Receiver {
	format := strings.ToLower(c.WebhookFormat)
	return webhook.Receiver{URL: c.WebhookURL, Secret: c.WebhookSecret, TextOnly: format == "text", Teams: format == "teams"}
}

// checkWebhooks validates the webhook options.
func (c Config) checkWebhooks() error {
	if !slices.Contains([]string{"", "json", "text", "teams"}, strings.ToLower(c.WebhookFormat)) {
		return &FlagError{Flags: []string{"webhook-format"}, Err: fmt.Errorf("unknown format %q; use json, text or teams", c.WebhookFormat)}
	}
	if c.WebhookURL == "" {
		return nil
	}
	to, err := url.Parse(c.WebhookURL)
	if err != nil || (to.Scheme != "http" && to.Scheme != "https") || to.Hostname() == "" {
		return &FlagError{Flags: []string{"webhook-url"}, Err: webhook.ErrURL}
	}
	if c.WebhookSecret != "" && len(c.WebhookSecret) < minWebhookSecret {
		return &FlagError{Flags: []string{"webhook-secret", "webhook-secret-file"}, Err: errWebhookSecret}
	}
	return nil
}
