package venv

import (
	"strings"

	"rcd/internal/jobenv/packagelist"
)

// Requirement is a dependency, as in PEP 508.
type Requirement struct {
	Name      string   // normalized, like Extras and Under
	Extras    []string // the extras of Name that it requests
	Specifier string   // such as ">=1.2,<2"
	FromURL   bool     // it has the form "name @ URL"
	Under     []string // if not empty, it applies only with one of these extras of the requiring package
	// Conditional is true if it applies only to some platforms or Python versions.
	Conditional bool
	ByPlatform  bool // Conditional, and not only on the Python version
}

// ParseRequirement returns false if text is not a requirement by name, such as a path or a URL.
func ParseRequirement(text string) (Requirement, bool) {
	text, marker := cutMarker(strings.TrimSpace(text))
	rest := strings.TrimLeftFunc(text, isNameRune)
	name := text[:len(text)-len(rest)]
	if name == "" || strings.ContainsAny(name[:1], "-_.") {
		return Requirement{}, false
	}
	r := Requirement{Name: normalize(name)}
	rest = strings.TrimSpace(rest)
	if strings.HasPrefix(rest, "[") {
		var extras string
		extras, rest, _ = strings.Cut(rest, "]")
		r.Extras = Names(extras)
	}
	rest = strings.Trim(rest, " \t()")
	switch {
	case strings.HasPrefix(rest, "@"):
		r.FromURL = true
	case rest == "" || strings.ContainsAny(rest[:1], "<>=!~"):
		r.Specifier = rest
	default:
		return Requirement{}, false
	}
	// Markers are not evaluated, because the job's platform is unknown. Apart from extra, the name
	// of every marker variable contains an underscore or, in old metadata, a dot.
	words := strings.FieldsFunc(marker, func(r rune) bool { return !isNameRune(r) && r != '"' && r != '\'' })
	for i, word := range words {
		isQuoted := strings.ContainsAny(word, `"'`)
		switch {
		case word == "extra" && i > 0 && strings.ContainsAny(words[i-1], `"'`): // "dev" == extra
			r.Under = append(r.Under, Names(words[i-1])...)
		case word == "extra" && i+1 < len(words):
			r.Under = append(r.Under, Names(words[i+1])...)
		case !isQuoted && strings.ContainsAny(word, "_."):
			r.Conditional = true
			r.ByPlatform = r.ByPlatform || !isPythonVersion(word)
		}
	}
	return r, true
}

func isPythonVersion(variable string) bool {
	return variable == "python_version" || variable == "python_full_version"
}

// cutMarker splits a requirement at the semicolon before its marker. A URL can contain semicolons,
// so after an @, only one next to a space counts.
func cutMarker(text string) (requirement, marker string) {
	requirement, marker, _ = strings.Cut(text, ";")
	if !strings.Contains(requirement, "@") {
		return requirement, marker
	}
	for _, separator := range []string{" ;", "; ", "\t;"} {
		if requirement, marker, found := strings.Cut(text, separator); found {
			return requirement, marker
		}
	}
	return text, ""
}

// Names returns the normalized form of every word in text that could name a package or an extra.
func Names(text string) []string {
	names := strings.FieldsFunc(text, func(r rune) bool { return !isNameRune(r) })
	for i, name := range names {
		names[i] = normalize(name)
	}
	return names
}

// normalize is packagelist.Normalize, but skips its regular expression for most names. An environment
// has thousands of requirements.
func normalize(name string) string {
	if !strings.ContainsAny(name, "_.") && !strings.Contains(name, "--") {
		return strings.ToLower(name)
	}
	return packagelist.Normalize(name)
}

func isNameRune(r rune) bool {
	return (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9') || r == '-' || r == '_' || r == '.'
}
