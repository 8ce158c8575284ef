package admin

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

// IssuerListing is the table of rc issuer.
func IssuerListing() table.Listing[wire.Issuer] {
	return table.Listing[wire.Issuer]{
		Name: func(i wire.Issuer) string { return i.Name },
		Columns: []table.Column[wire.Issuer]{
			{Heading: "ISSUER", In: table.AllTables, Cell: func(i wire.Issuer) string { return i.Name }},
			{Heading: "URL", In: table.AllTables, Cell: func(i wire.Issuer) string { return human.Clean(i.URL) }},
			{Heading: "REQUIRES", In: table.AllTables, Cell: func(i wire.Issuer) string { return listText(i.Require) }},
			{Heading: "LINK", In: table.WideOnly, Cell: func(i wire.Issuer) string { return i.Link }},
		},
	}
}

// PrintIssuer prints one issuer, and the command with which people sign in.
func PrintIssuer(w io.Writer, i *wire.Issuer) error {
	names := i.NameClaim + "; with run_as: submitter, each needs rc issuer bind --subject"
	if i.FixedNames {
		names = i.NameClaim + ", which users cannot edit"
	}
	table.PrintWrapped(w, "issuer    ", human.Clean(i.Name+" at "+i.URL))
	table.PrintWrapped(w, "client    ", human.Clean(i.Client))
	table.PrintWrapped(w, "names     ", human.Clean(names))
	table.PrintWrapped(w, "requires  ", listText(i.Require))
	_, err := fmt.Fprintf(w, "\nUsers sign in with this command, which contains no secrets:\nrc login %s\n", i.Link)
	return err
}

// PeopleListing is the table of rc issuer people.
func PeopleListing() table.Listing[wire.Person] {
	return table.Listing[wire.Person]{
		Name: func(p wire.Person) string { return p.Name },
		Columns: []table.Column[wire.Person]{
			{Heading: "NAME", In: table.AllTables, Cell: func(p wire.Person) string { return human.Clean(p.Name) }},
			{Heading: "ISSUER", In: table.AllTables, Cell: func(p wire.Person) string { return p.Issuer }},
			{Heading: "ACCESS", In: table.AllTables, Cell: func(p wire.Person) string { return string(p.Access) }},
			{Heading: "CONFIRMED", In: table.WideOnly, Cell: func(p wire.Person) string { return human.YesNo(p.Confirmed) }},
			{Heading: "LAST SEEN", In: table.AllTables, Cell: func(p wire.Person) string {
				if p.SeenAt == nil {
					return ""
				}
				return p.SeenAt.Local().Format(time.DateOnly)
			}},
			{Heading: "SERVICES AND JOBS", In: table.AllTables, Cell: func(p wire.Person) string {
				const shown = 3
				all := slices.Concat(p.Services, p.Jobs)
				if len(all) > shown {
					all = append(all[:shown], fmt.Sprintf("%d more", len(all)-shown))
				}
				return strings.Join(all, ", ")
			}},
		},
	}
}

// BlockedBy returns the person whose sign-in is blocked if target, an ID or a name, is revoked, or "".
// It cannot find a person who has no token.
func BlockedBy(tokens []wire.Token, target string) string {
	for _, t := range tokens {
		blocksByID := t.ID == target && t.Issuer != ""
		blocksByName := t.Name == target && (t.Issuer != "" || t.BesideSignIn)
		if blocksByID || blocksByName {
			return t.Name
		}
	}
	return ""
}
