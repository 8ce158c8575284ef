package main

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"text/tabwriter"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	builds "rcd/internal/version"
	"rcd/wire"
)

// versionTimeout limits the wait for the controllers.
const versionTimeout = 3 * time.Second

type versionCmd struct {
	Client bool `help:"Print only the version of rc, without contacting the cluster."`
	format
	staleFlag
}

// versions is the output of -o json.
type versions struct {
	Client  clientVersion `json:"client"`
	Cluster *wire.Members `json:"cluster"`        // null if no controller was asked or responded
	Held    string        `json:"held,omitempty"` // why the feature level does not rise
}

type clientVersion struct {
	Version  string `json:"version"`
	Revision string `json:"revision"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func (v *versionCmd) Run(a *app) error {
	all := versions{Client: ownVersion()}
	var err error
	if !v.Client {
		all.Cluster, all.Held, err = v.cluster(a)
	}
	shown := v.show(a.stdout, all, all.Client.Version, func() error { return printVersions(a.stdout, all) })
	if err != nil {
		return err
	}
	return shown
}

func (v *versionCmd) cluster(a *app) (_ *wire.Members, held string, _ error) {
	c, err := a.client()
	if err != nil {
		return nil, "", err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(a.ctx, versionTimeout)
	defer cancel()
	members, err := c.Members(ctx)
	if err != nil {
		return nil, "", err
	}
	// Without a leader, a controller that has another version now is not recorded yet.
	peers, _ := c.RaftPeers(ctx, "")
	for i := range members.Members {
		m := &members.Members[i]
		for _, p := range peers {
			if p.ID == m.ID {
				m.Build = human.FirstOf(p.Build, m.Build)
			}
		}
	}
	return members, wire.HeldLevel(peers), nil
}

// version is set by scripts/release.
var version string

func ownVersion() clientVersion {
	b := builds.Own(version)
	return clientVersion{Version: b.Number, Revision: b.Commit, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
}

func printVersions(w io.Writer, all versions) error {
	fmt.Fprintf(w, "rc %s %s %s\n", builds.Own(version), all.Client.Go, all.Client.Platform)
	if all.Cluster == nil {
		return nil
	}
	fmt.Fprintf(w, "cluster: feature level %d, generation %d\n", all.Cluster.FeatureLevel, all.Cluster.Generation)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, m := range all.Cluster.Members {
		fmt.Fprintf(t, "  %s\t%s\tsupports level %d\n", human.Clean(m.ID), human.Clean(human.FirstOf(m.Build, "unknown build")), m.Supports)
	}
	if all.Held != "" {
		fmt.Fprintln(t, human.Clean(all.Held))
	}
	return t.Flush()
}
