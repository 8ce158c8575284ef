package web

import (
	"cmp"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/wire"
)

// picturesOnPage limits the members whose results one request lists. Each can be a copy on a host.
const picturesOnPage = 12

// picturesPage shows one picture for each of some members of an array. Like filesPage, it has no
// live part, and files.js puts its panel into the page of the array.
type picturesPage struct {
	*wire.ArrayMembers
	Result wire.ArrayState // the filter, or ""
	Cursor string
	Name   string   // of the picture that the person has chosen, or ""
	Names  []string // from which the person can choose
	// MoreNames is true if a member has more pictures than Names lists.
	MoreNames bool
	Pictures  []memberPicture
	At        time.Time // of the listing
}

// memberPicture is a member with its picture, or with why that is missing or may be old.
type memberPicture struct {
	wire.ArrayMember
	inVolume bool
	preview
	names []string // of its first pictures
	more  bool     // it has further ones
}

func (v *visit) pictures() (any, error) {
	id, q := v.r.PathValue("id"), v.r.URL.Query()
	if v.fromOtherOrigin() {
		return nil, redirect(pathOf("arrays", id))
	}
	p := &picturesPage{Result: wire.ArrayState(q.Get("result")), Cursor: q.Get("cursor"), Name: q.Get("path"), At: v.now()}
	var err error
	p.ArrayMembers, err = v.ArrayMembers(v.ctx, id, client.MembersOptions{Result: p.Result, Cursor: p.Cursor, Limit: picturesOnPage})
	if err != nil {
		return nil, err
	}
	if owner := p.Array.Submitter; !v.owns(&wire.Job{Submitter: owner}) {
		return nil, refusal(http.StatusForbidden, "Array %s belongs to %s, and only its owner can read its results.", p.Array.ID, owner)
	}
	v.title = "Pictures of " + p.Array.ID
	p.Pictures = make([]memberPicture, min(len(p.Members), picturesOnPage))
	var listing sync.WaitGroup
	for i := range p.Pictures {
		listing.Go(func() { p.Pictures[i] = v.pictureOf(p.Members[i], p.Name) })
	}
	listing.Wait()
	for _, m := range p.Pictures {
		p.Names = append(p.Names, m.names...)
		p.MoreNames = p.MoreNames || m.more
	}
	slices.Sort(p.Names)
	p.Names = slices.Compact(p.Names)
	return p, nil
}

// ShowsVolume reports whether a picture comes from an output volume.
func (p *picturesPage) ShowsVolume() bool {
	return slices.ContainsFunc(p.Pictures, func(m memberPicture) bool { return m.inVolume })
}

// pictureOf finds the picture with a name among the results of a member. For "", it is the one
// that the page of the job shows first.
func (v *visit) pictureOf(member wire.ArrayMember, name string) memberPicture {
	m := memberPicture{ArrayMember: member}
	if !hasWork(member) {
		m.Missing = "This job has no results."
		return m
	}
	s, err := v.sourceOf(member.JobID)
	if err != nil {
		m.Missing = v.messageWithSteps(err)
		return m
	}
	files, warnings, err := s.list(v.ctx, ".")
	if err != nil {
		m.Missing = v.messageWithSteps(err)
		return m
	}
	warning := strings.Join(warnings, " ")
	files = slices.DeleteFunc(files, func(f resultFile) bool { return !f.isPicture() })
	for _, f := range chooseForPreview(files, ".") {
		m.names = append(m.names, string(f.Path))
	}
	m.more = len(m.names) == shownPictures && len(files) > shownPictures
	if name == "" && len(m.names) > 0 {
		name = m.names[0]
	}
	at := slices.IndexFunc(files, func(f resultFile) bool { return string(f.Path) == name })
	if at < 0 {
		m.Missing = cmp.Or(warning, "This job has no "+cmp.Or(name, "picture")+" to show.")
		return m
	}
	_, m.inVolume = s.outputVolumeOf(name)
	m.preview = preview{Name: name, Picture: s.pictureAddress(files[at]), Missing: warning}
	return m
}

// Address returns the address of the pictures with a name, from a cursor on. Its type keeps shown
// from changing the name.
func (p *picturesPage) Address(cursor, name string) template.URL {
	q := url.Values{"result": {string(p.Result)}, "cursor": {cursor}, "path": {name}}
	return template.URL(pathOf("arrays", p.Array.ID, "pictures") + "?" + q.Encode())
}
