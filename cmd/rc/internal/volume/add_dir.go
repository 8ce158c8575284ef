package volume

import (
	"context"
	"fmt"
	"os/user"
	"path"
	"slices"
	"strings"

	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// This file contains the steps of rc volume add for a directory that rc does not manage, which is
// usually on a shared file system.

// dirSurvey groups hosts by whether they have the directory given with --dir.
type dirSurvey struct {
	having, lacking []string
	// unchecked hosts did not answer. They may have another directory with the same name, so jobs
	// must not run there until the user adds them.
	unchecked []string
}

// surveyDir asks each host whether it has the directory given with --dir. Without that flag, the
// result is empty.
func (a *adder) surveyDir(ctx context.Context, hosts []string) (found dirSurvey) {
	if a.Dir == "" {
		return found
	}
	for _, host := range hosts {
		switch status, err := a.inspect(ctx, host, a.dir, filecopy.VolumeQuery{}); {
		case err != nil:
			found.unchecked = append(found.unchecked, host)
		case status.Exists || status.Denied:
			found.having = append(found.having, host)
		default:
			found.lacking = append(found.lacking, host)
		}
	}
	return found
}

// commandOn returns the user's command with --on set to the given hosts.
func (a *adder) commandOn(hosts ...[]string) []string {
	return a.commandWith(func(o *AddOptions) { o.On = slices.Sorted(slices.Values(slices.Concat(hosts...))) })
}

// explainOmittedHosts tells the user which hosts a volume added with --dir does not include, and
// why. It does nothing if the user chose the hosts.
func (a *adder) explainOmittedHosts() {
	chosenByUser := len(a.On) > 0 || a.Attach != ""
	if a.Dir == "" || chosenByUser || len(a.entry.Hosts) == 0 {
		return
	}
	if off := a.survey.unchecked; len(off) > 0 {
		names := strings.Join(off, ", ")
		label := "If that directory is shared storage, run this when rc hosts shows " + names + " as ready"
		a.Warn(suggest.Textf("left out %s, where rc could not check %q; jobs will not run there", names, a.dir).
			With(suggest.Sequence(label, a.commandOn(a.entry.Hosts, off))))
	}
	if lacking := a.survey.lacking; len(lacking) > 0 && path.IsAbs(a.dir) {
		a.Note(suggest.Textf("left out %s, where %q does not exist", strings.Join(lacking, ", "), a.dir).
			With(suggest.Sequence("If you mount it there, run", a.commandOn(a.entry.Hosts, lacking))))
	}
	if others := slices.DeleteFunc(a.hostsOf(model.Volume{}), a.entry.IsOn); len(others) > 0 && a.listed != nil {
		a.Note(suggest.Textf("the volume keeps its hosts, so jobs will not run on %s", strings.Join(others, ", ")).
			With(suggest.Sequence(fmt.Sprintf("If %q is shared storage, use every host", a.dir),
				a.commandOn(a.entry.Hosts, others))))
	}
}

// warnOfSeparateDirs warns if a host's directory appears to be different from the first host's,
// which suggests that it is not shared storage.
func (a *adder) warnOfSeparateDirs(host string, status filecopy.VolumeStatus) {
	if a.isManaged() || status.Inode == 0 {
		return
	}
	if a.first.host == "" {
		a.first = hostCopy{VolumeStatus: status, host: host}
	}
	// This is only a warning, because some FUSE file systems number their inodes separately on each
	// host.
	if status.Inode != a.first.Inode {
		a.Warn(suggest.Textf("%s and %s appear to have separate directories named %q, so a job's files depend on its host",
			a.first.host, host, a.dir).
			With(suggest.Sequence("Use only one", a.commandOn([]string{a.first.host}))))
	}
}

// warnOfJobAccount says, once, that the files that jobs write will not belong to the user.
func (a *adder) warnOfJobAccount(host string, status filecopy.VolumeStatus) {
	namesDir := a.Dir != "" || (!a.isManaged() && path.IsAbs(a.dir))
	if !namesDir || a.entry.Mode == model.VolumeReadOnly || a.warnedOfAccount {
		return
	}
	usesAnotherAccount := slices.ContainsFunc(a.hosts, func(h wire.Host) bool {
		isPerUser := slices.Contains(h.Accounts, string(model.AccountPerUser))
		isShared := slices.Contains(h.Accounts, string(model.AccountShared))
		return h.Name == host && (isPerUser || (isShared && !a.isOwnLogin(status.Account)))
	})
	if usesAnotherAccount {
		a.warnedOfAccount = true
		a.Warn(suggest.Textf("your jobs on %s run as %s, so by default your own login cannot read or delete the files that they write to %q. That requires run_as: submitter, which an administrator can set; until then, read the files with rc cp, and delete them in a job",
			host, textfmt.Line(status.Account), status.Path))
	}
}

// isOwnLogin reports whether a host's account is probably the user's own.
func (a *adder) isOwnLogin(account string) bool {
	local, err := user.Current()
	return account == a.store.User() || (err == nil && account == local.Username)
}
