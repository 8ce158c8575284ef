package signin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"rcd/internal/clock"
	"rcd/internal/disk/durable"
	"rcd/internal/disk/filelock"
)

const (
	// refreshAfter leaves most of a token's lifetime for an outage of the provider.
	refreshAfter = time.Hour
	// retryAfter keeps such an outage from delaying each command.
	retryAfter = 10 * time.Minute
	// margin is how long before the end of a token each use tries a refresh.
	margin   = 5 * time.Minute
	lockPoll = 50 * time.Millisecond
)

// Record is what the refresh of one token needs. It has a file of its own, because older versions of rc
// rewrite the file of logins without a lock and without unknown keys.
type Record struct {
	Issuer  string    `json:"issuer"` // its name in the cluster
	URL     string    `json:"url"`
	Client  string    `json:"client,omitempty"` // the client ID; empty in records of version 0.7
	Name    string    `json:"name"`
	Hash    string    `json:"hash"` // of the token of rc
	Refresh string    `json:"refresh_token"`
	Due     time.Time `json:"due"`
	Expires time.Time `json:"expires"`

	// CA and ClientSecret let rc logout revoke the refresh token while the cluster is unavailable.
	CA           string `json:"ca,omitempty"`
	ClientSecret string `json:"client_secret,omitempty"`
}

// SetIssuer saves the settings with which the refresh token was issued.
func (r *Record) SetIssuer(from *Issuer) {
	r.URL, r.CA = from.URL, from.CA
	r.Client, r.ClientSecret = from.Client, from.ClientSecret
}

// SavedIssuer returns the settings from SetIssuer, or nil if version 0.7 wrote the record.
func (r *Record) SavedIssuer() *Issuer {
	if r.Client == "" {
		return nil
	}
	return &Issuer{URL: r.URL, CA: r.CA, Client: r.Client, ClientSecret: r.ClientSecret}
}

// Path returns the place of the record of a token, beside the file of logins.
func Path(logins, token string) string {
	sum := sha256.Sum256([]byte(token))
	return filepath.Join(filepath.Dir(logins), "sign-in-"+hex.EncodeToString(sum[:8])+".json")
}

// Read reads a record.
func Read(path string) (r Record, _ error) {
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	return r, err
}

// Sweep deletes the records of other tokens than these, once no running command has extended them for a week.
func Sweep(logins string, tokens []string) {
	for path, r := range recordsExcept(logins, tokens) {
		if time.Since(r.Expires) > 7*24*time.Hour {
			_, _ = os.Remove(path), os.Remove(path+".lock") // the next login tries again
		}
	}
}

// recordsExcept returns the readable records that belong to none of the tokens, by path.
func recordsExcept(logins string, tokens []string) map[string]Record {
	records := map[string]Record{}
	entries, _ := os.ReadDir(filepath.Dir(logins))
	for _, e := range entries {
		path := filepath.Join(filepath.Dir(logins), e.Name())
		if !strings.HasPrefix(e.Name(), "sign-in-") || slices.ContainsFunc(tokens, func(token string) bool { return Path(logins, token) == path }) {
			continue
		}
		if r, err := Read(path); err == nil && r.Hash != "" {
			records[path] = r
		}
	}
	return records
}

// lockRecord waits for exclusive access to a record. Closing the file releases it.
func lockRecord(ctx context.Context, path string) (*os.File, error) {
	lock, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for !filelock.Try(lock) {
		if err := clock.Sleep(ctx, lockPoll); err != nil {
			_ = lock.Close()
			return nil, fmt.Errorf("another rc is refreshing it: %w", err)
		}
	}
	return lock, nil
}

func (r *Record) write(path string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, data, 0o600)
}

// Store writes the record of a token that the cluster has just created or extended.
func (r *Record) Store(path string, ttlSeconds int64) error {
	now, ttl := time.Now().Round(0), time.Duration(ttlSeconds)*time.Second // the monotonic clock stops during sleep
	r.Due, r.Expires = now.Add(min(refreshAfter, ttl/2)), now.Add(ttl)
	return r.write(path)
}

// IsDue reports whether it is time for Renew.
func (r *Record) IsDue() bool { return time.Now().After(r.Due) || time.Until(r.Expires) < margin }

// Cluster is the part of a client that a refresh needs.
type Cluster interface {
	Issuer(ctx context.Context, name string) (*Issuer, error)
	Extend(ctx context.Context, r *Record, tokens Tokens) (ttlSeconds int64, err error)
}

// Renew extends the token, unless another process has done that since r was read. It updates r.
func (r *Record) Renew(ctx context.Context, path string, cluster Cluster) error {
	lock, err := lockRecord(ctx, path)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	stored, err := Read(path) // a refresh token may work only once
	if err != nil {
		return err
	}
	changed := !stored.Due.Equal(r.Due)
	*r = stored
	if changed && !r.IsDue() {
		return nil
	}
	r.Due = time.Now().Round(0).Add(retryAfter)
	if err := r.write(path); err != nil { // also so that a full disk does not cost the refresh token
		return err
	}
	return r.refresh(ctx, path, cluster)
}

func (r *Record) refresh(ctx context.Context, path string, cluster Cluster) error {
	from, err := cluster.Issuer(ctx, r.Issuer)
	if err != nil {
		return err
	}
	if r.Refresh == "" || from.URL != r.URL {
		return fmt.Errorf("%w a refresh, or was replaced", ErrRefused)
	}
	p, err := Discover(ctx, from)
	if err != nil {
		return err
	}
	// A cancelled request could lose the next refresh token.
	tokens, err := tokensOf(p.config.TokenSource(p.context(context.WithoutCancel(ctx)), &oauth2.Token{RefreshToken: r.Refresh}).Token())
	r.Refresh = cmp.Or(tokens.Refresh, r.Refresh)
	if err := cmp.Or(r.write(path), err); err != nil {
		return err
	}
	ttlSeconds, err := cluster.Extend(ctx, r, tokens)
	if err != nil {
		return err
	}
	r.SetIssuer(from)
	return r.Store(path, ttlSeconds)
}
