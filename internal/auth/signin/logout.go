package signin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
)

// Remove deletes the record of a token and those of the same user's replaced logins, which also
// contain refresh tokens. It keeps the records of the tokens in keep. It returns the deleted
// records, or none if the token is not from a sign-in.
func Remove(ctx context.Context, logins, token string, keep []string) ([]Record, error) {
	if _, err := os.Stat(Path(logins, token)); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	own, err := removeRecord(ctx, Path(logins, token))
	if err != nil {
		return nil, err
	}
	removed := []Record{own}
	for path, r := range recordsExcept(logins, keep) {
		sameUser := r.URL == own.URL && r.Issuer == own.Issuer && r.Name == own.Name
		otherCluster := r.Client != "" && r.Client != own.Client
		if !sameUser || otherCluster {
			continue
		}
		if r, err = removeRecord(ctx, path); err != nil {
			return nil, err
		}
		removed = append(removed, r)
	}
	return removed, nil
}

// removeRecord waits for a refresh in progress, which would otherwise write the record again.
func removeRecord(ctx context.Context, path string) (Record, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*tokenWithin)
	defer cancel()
	lock, err := lockRecord(ctx, path)
	if err != nil {
		return Record{}, err
	}
	r, _ := Read(path) // a damaged record is deleted too
	err = os.Remove(path)
	_ = lock.Close()
	_ = os.Remove(lock.Name())
	return r, err
}

// Revoke asks the issuer to invalidate the refresh token (RFC 7009).
func (r *Record) Revoke(ctx context.Context, from *Issuer) error {
	if from.URL != r.URL { // another provider must never receive the token
		return errors.New("the cluster now uses another issuer")
	}
	p, err := Discover(ctx, from)
	switch {
	case err != nil:
		return err
	case p.revokeURL == "":
		return errors.New("the issuer does not support revocation")
	case !p.usesOfflineScope(): // Google, which revokes the user's whole grant
		return errors.New("that could also sign out your other machines")
	}
	form := url.Values{"token": {r.Refresh}, "token_type_hint": {"refresh_token"}, "client_id": {from.Client}}
	if from.ClientSecret != "" {
		form.Set("client_secret", from.ClientSecret)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.revokeURL, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := p.client.Do(request)
	if err != nil {
		return err
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the issuer responded with status %d", resp.StatusCode)
	}
	return nil
}
