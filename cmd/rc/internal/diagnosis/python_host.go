package diagnosis

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/describe"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// This file finds a host with the Python for lack of which a build has failed.

// lackedPython returns the minor version of that Python, or "".
func lackedPython(f Facts) string {
	pattern := `(?:` + packagelist.LacksPython + `|(?:for|satisfies) the project; ask an operator to install python)(3\.\d+)`
	if m := regexp.MustCompile(pattern).FindStringSubmatch(f.Log); m != nil && f.Job.SetupFailed {
		return m[1]
	}
	return ""
}

// pythonHostHint returns the zero Message unless the job could run on such a host.
func (c Finder) pythonHostHint(ctx context.Context, r *report) suggest.Message {
	j, version := r.facts.Job, lackedPython(r.facts)
	if version == "" {
		return suggest.Message{}
	}
	terms := portableTerms(j, []string{model.HostLabel})
	if terms == nil && len(j.Cards) > 0 {
		terms = []string{describe.GPULabel}
	}
	terms = append(terms, model.PythonLabelPrefix+version)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	hosts := c.usableByHost(ctx, j, terms)
	delete(hosts, j.Host()) // the job may have set another PATH
	if len(hosts) == 0 {
		return suggest.Message{}
	}
	advice := CardAdvice{
		Problem: "host " + slices.Min(slices.Collect(maps.Keys(hosts))) + " has Python " + version, Better: "a host with that Python",
		ID: subjectID(r.job, r.facts.Array), Select: strings.Join(terms, ","), job: j,
	}
	return advice.Message()
}
