package idtoken

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/controller/api"
	"rcd/model"
)

type claims map[string]json.RawMessage

// object returns the claims nested in the named claim, or nil if that claim is not an object.
func (c claims) object(name string) (inner claims) {
	_ = json.Unmarshal(c[name], &inner) // a non-object leaves inner nil
	return inner
}

// values returns a claim's value as a string, or its elements if it is an array, and reports
// whether the claim exists. A dotted name such as realm.roles can refer to a nested claim.
func (c claims) values(name string) (texts []string, found bool) {
	raw, found := c[name]
	if outer, rest, nested := strings.Cut(name, "."); !found && nested {
		return c.object(outer).values(rest)
	}
	var list []json.RawMessage
	if found && json.Unmarshal(raw, &list) != nil {
		list = []json.RawMessage{raw}
	}
	for _, element := range list {
		text := string(element)
		_ = json.Unmarshal(element, &text) // booleans and numbers keep their JSON text
		texts = append(texts, text)
	}
	return texts, list != nil
}

func (c claims) is(name, value string) bool {
	values, _ := c.values(name)
	return slices.Equal(values, []string{value})
}

// overflows reports whether the identity provider has left out a claim because it has too many
// values, as Microsoft Entra does for a user with many groups.
func (c claims) overflows(name string) bool {
	if c.object("_claim_names")[name] != nil {
		return true
	}
	return name == "groups" && c.is("hasgroups", "true")
}

// sources holds an ID token's claims, and a function that requests missing ones from the issuer's
// UserInfo endpoint.
type sources struct {
	token    claims
	userInfo func() (claims, error)
}

var errUnverified = errors.New("the issuer has not verified your address; verify it there")

// fixedNamesAdvice is the advice for users who cannot verify their email address themselves.
const fixedNamesAdvice = "an administrator can run rc issuer set with --fixed-names and a --name-claim that users cannot edit"

var errNeverVerified = errors.New("the issuer does not send email_verified, so rc cannot trust your address; " +
	fixedNamesAdvice + " (for Microsoft Entra: --name-claim upn --require acct=0, and no condition on email)")

func (s sources) values(name string) (_ []string, err error) {
	from := s.token
	lacksVerification := name == "email" && from["email_verified"] == nil
	if _, found := from.values(name); !found || lacksVerification {
		from, err = s.userInfo()
		reportOverflow := s.token.overflows(name) && !errors.Is(err, api.ErrAccessTokenNeeded)
		if err != nil && !reportOverflow {
			return nil, err
		}
	}
	values, found := from.values(name)
	switch {
	case !found && (s.token.overflows(name) || from.overflows(name)):
		return nil, fmt.Errorf("the issuer has left out the claim %s, because you have too many values; its administrators can limit the claim to those that rc needs", name)
	case name == "email" && from["email_verified"] == nil:
		return nil, errNeverVerified
	case name == "email" && !from.is("email_verified", "true"):
		return nil, errUnverified
	}
	return values, nil
}

// name returns the user's name from the claim that the administrator has configured. A name that
// contains "@" must equal the user's verified email address, unless an administrator has declared
// that users cannot edit their names at this identity provider (--fixed-names).
func (s sources) name(issuer *model.Issuer) (string, error) {
	names, err := s.values(issuer.NameClaim)
	if err != nil {
		return "", err
	}
	if len(names) != 1 {
		return "", fmt.Errorf("the claim %s has no single name; if you are not a guest at the issuer, an administrator can correct --name-claim or add a --scope", issuer.NameClaim)
	}
	if strings.Contains(names[0], "@") && !issuer.FixedNames {
		addresses, err := s.values("email")
		if err != nil {
			return "", err
		}
		if len(addresses) != 1 || !strings.EqualFold(addresses[0], names[0]) {
			return "", errors.New("your name is an address that the issuer has not verified as yours; " + fixedNamesAdvice)
		}
	}
	return names[0], nil
}
