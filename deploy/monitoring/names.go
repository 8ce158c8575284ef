// Package monitoring contains the alert rules for Prometheus and the dashboard for Grafana. Its code lists the
// metrics that they use, so that tests can compare them with those that exist.
package monitoring

import (
	"embed"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"rcd/internal/text/yamlconf"
)

//go:embed alerts.yaml grafana.json
var files embed.FS

// Alert is an alert rule.
type Alert struct {
	Alert       string            `yaml:"alert"`
	Expr        string            `yaml:"expr"`
	For         string            `yaml:"for"`
	Labels      map[string]string `yaml:"labels"`
	Annotations map[string]string `yaml:"annotations"`
}

// Alerts returns all alert rules.
func Alerts() ([]Alert, error) {
	text, err := files.ReadFile("alerts.yaml")
	if err != nil {
		return nil, err
	}
	var file struct {
		Groups []struct {
			Name  string  `yaml:"name"`
			Rules []Alert `yaml:"rules"`
		} `yaml:"groups"`
	}
	if err := yamlconf.Decode("alerts.yaml", text, &file); err != nil {
		return nil, err
	}
	var all []Alert
	for _, group := range file.Groups {
		all = append(all, group.Rules...)
	}
	return all, nil
}

// panelQueries returns the queries of the dashboard.
func panelQueries() ([]string, error) {
	text, err := files.ReadFile("grafana.json")
	if err != nil {
		return nil, err
	}
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(text, &board); err != nil {
		return nil, fmt.Errorf("grafana.json: %w", err)
	}
	var all []string
	for _, panel := range board.Panels {
		for _, target := range panel.Targets {
			all = append(all, target.Expr)
		}
	}
	return all, nil
}

var metric = regexp.MustCompile(`\b(rc|process)_[a-z0-9_]+`)

// Missing returns the metrics in the alerts and the dashboard that a scrape does not contain, sorted, of those
// whose names begin with one of the prefixes.
func Missing(scrape string, prefixes ...string) ([]string, error) {
	alerts, err := Alerts()
	if err != nil {
		return nil, err
	}
	queries, err := panelQueries()
	if err != nil {
		return nil, err
	}
	for _, a := range alerts {
		queries = append(queries, a.Expr)
	}
	var missing []string
	found := 0
	for _, name := range metric.FindAllString(strings.Join(queries, "\n"), -1) {
		if !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
			continue
		}
		found++
		if !strings.Contains(scrape, "\n"+name+" ") && !strings.Contains(scrape, "\n"+name+"{") {
			missing = append(missing, name)
		}
	}
	if found == 0 {
		return nil, fmt.Errorf("no metric begins with one of %q", prefixes)
	}
	slices.Sort(missing)
	return slices.Compact(missing), nil
}
