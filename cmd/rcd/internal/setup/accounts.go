package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent"
	"rcd/agent/config"
	"rcd/agent/proc"
	"rcd/agent/script"
	"rcd/internal/text/textfmt"
	"rcd/internal/text/yamlconf"
)

// TryAccounts checks whether jobs can run with run_as: per-user, and returns an error if they
// cannot. base is the directory in which home directories are created, or "" if the check did not
// get that far.
func TryAccounts(ctx context.Context) (base string, err error) {
	accounts, err := (&config.Config{RunAs: config.RunAsPerUser}).Accounts()
	as := accounts[config.RunAsPerUser]
	if err != nil || !as.PerUser {
		return "", err
	}
	base = agent.HomeBase(ctx)
	return base, proc.Respond(base, script.FileTimeout, ctx.Done(), func() error {
		if _, err := agent.TryHome(ctx); err != nil {
			return err
		}
		if errors.Is(as.Access(unix.X_OK, base), fs.ErrPermission) {
			return errors.New("other accounts than root cannot enter it")
		}
		return nil
	})
}

// Sharing returns how a directory is shared between machines, such as "on NFS", or "" if it is local or does
// not respond.
func Sharing(ctx context.Context, dir string) string {
	var info unix.Statfs_t
	if proc.Respond(dir, script.FileTimeout, ctx.Done(), func() error { return unix.Statfs(dir, &info) }) != nil {
		return ""
	}
	switch uint32(info.Type) {
	case unix.NFS_SUPER_MAGIC:
		return "on NFS"
	case unix.AUTOFS_SUPER_MAGIC:
		return "managed by the automounter"
	case unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.AFS_FS_MAGIC:
		return "on a file server"
	}
	return ""
}

// chooseAccounts checks that jobs can run under the run_as setting that the agent would use, and
// otherwise returns an error that lists the alternatives. It changes nothing on the machine. It
// never falls back to run_as: submitter. That must be the administrator's decision, because a token
// then gives access to its owner's files.
func (s *setup) chooseAccounts(ctx context.Context) error {
	if !s.hasDevices {
		return nil
	}
	isNew := isBlank(s.path(agentFile))
	runAs := s.runAs
	if isNew {
		runAs = cmp.Or(s.RunAs, config.RunAsPerUser)
	}
	if runAs == config.RunAsPerUser {
		base, err := s.TryAccounts(ctx)
		switch {
		case err == nil && isNew && s.RunAs == "":
			s.mentionOwnAccounts(ctx)
		case err == nil:
		case !isNew && s.mayHaveJobHomes(ctx, base):
			s.warnf("the host cannot create accounts for new users: %v; for a fix, run: sudo rcd agent doctor", err)
		case cmp.Or(s.RunAs, runAs) == runAs:
			return s.accountChoices(ctx, base, err)
		default:
			s.replacesRunAs = true
		}
	}
	choosesSubmitter := s.RunAs == config.RunAsSubmitter && (isNew || s.replacesRunAs)
	if choosesSubmitter && s.missesDirectory(ctx) {
		return fmt.Errorf("jobs could not run as their submitter, so nothing was changed: %s", s.directoryAdvice())
	}
	return nil
}

// mayHaveJobHomes reports whether base may contain home directories of per-user accounts. With another
// run_as, their users would lose access to their volumes.
func (s *setup) mayHaveJobHomes(ctx context.Context, base string) bool {
	var homes []string
	err := proc.Respond(base, script.FileTimeout, ctx.Done(), func() (err error) {
		homes, err = filepath.Glob(s.path(cmp.Or(base, "/home"), "rc-*"))
		return err
	})
	return err != nil || len(homes) > 0
}

// accountChoices explains an error of TryAccounts. Each command is on its own line, for pasting.
func (s *setup) accountChoices(ctx context.Context, base string, cause error) error {
	problem := cause.Error()
	if base != "" {
		if inPath, ok := errors.AsType[*fs.PathError](cause); ok {
			cause = inPath.Err // the path is that of a temporary directory
		}
		where := base
		if sharing := s.Sharing(ctx, base); sharing != "" {
			where += ", which is " + sharing
		}
		problem = fmt.Sprintf("root cannot create their home directories in %s (%v)", where, cause)
	}
	var text strings.Builder
	text.WriteString("jobs could not run in the accounts that rc creates by default: " + problem + "\n")
	text.WriteString("Nothing was changed. Choose how jobs run, and paste that command:\n")

	text.WriteString("\nIn each person's existing account. Jobs can use that person's files on shared file systems,\n" +
		"and so can anyone who has that person's rc token. Token names must match account names.\n")
	if s.missesDirectory(ctx) {
		text.WriteString("Not available: " + s.directoryAdvice() + "\n")
	} else {
		text.WriteString("  " + s.command(config.RunAsSubmitter) + "\n")
	}
	if base != "" && base != agent.LocalHomes {
		text.WriteString("\nIn separate accounts, such as rc-ann, with local home directories. Jobs cannot use people's\n" +
			"private files, and people cannot read what jobs write to shared file systems. Other new local\n" +
			"accounts also get their home directories in " + agent.LocalHomes + ".\n")
		text.WriteString("  sudo useradd -D -b " + agent.LocalHomes + " && " + s.command(config.RunAsPerUser) + "\n")
	}
	return errors.New(strings.TrimSuffix(text.String(), "\n"))
}

// command returns the command line of this run with another value for --run-as.
func (s *setup) command(runAs string) string {
	return "sudo " + textfmt.ShellWord(s.Self) + s.arguments(runAs)
}

// arguments returns the command-line arguments of this run, each preceded by a space, with runAs as
// the value of --run-as. It omits that flag if runAs is empty.
func (s *setup) arguments(runAs string) string {
	line := " init"
	for _, flag := range [][2]string{{"--run-as", runAs}, {"--advertise", s.Advertise}, {"--rack", s.Rack}} {
		if flag[1] != "" {
			line += " " + flag[0] + " " + textfmt.ShellWord(flag[1])
		}
	}
	if s.DryRun {
		line += " --dry-run"
	}
	if s.Code != nil {
		line += " " + textfmt.ShellWord(s.invitation.String())
	}
	return line
}

// missesDirectory reports whether the user of sudo has an account that this program cannot look up. Without cgo,
// Go reads only /etc/passwd.
func (s *setup) missesDirectory(ctx context.Context) bool {
	if s.SudoUser == "" {
		return false
	}
	_, err := s.LookupUser(s.SudoUser)
	return errors.As(err, new(user.UnknownUserError)) && s.run(ctx, "getent", "passwd", s.SudoUser) == nil
}

func (s *setup) directoryAdvice() string {
	return fmt.Sprintf("this rcd was built without a C compiler, so it cannot find directory accounts such as %q; "+
		"use bin/rcd of a release, or install gcc and run ./scripts/build", s.SudoUser)
}

// mentionOwnAccounts warns that jobs run in separate accounts. It does so only if the sudo user has
// a shared home directory or an account from a directory service, because users at such a site
// probably expect jobs to run in their own accounts.
func (s *setup) mentionOwnAccounts(ctx context.Context) {
	person, err := s.LookupUser(s.SudoUser)
	if err != nil {
		return
	}
	var sign string
	passwd, err := os.ReadFile(s.path("/etc/passwd"))
	if sharing := s.Sharing(ctx, person.HomeDir); sharing != "" {
		sign = "your home directory is " + sharing
	} else if err == nil && !strings.Contains("\n"+string(passwd), "\n"+person.Username+":") {
		sign = "your account comes from a directory service"
	} else {
		return
	}
	s.warnf("%s, but jobs run in separate accounts, which cannot use your private files; to run jobs in people's own accounts, "+
		"which lets a token reach its owner's files, write \"run_as: submitter\" in %s, and run: sudo systemctl restart %s", sign, agentFile, agentUnit)
}

// replaceRunAs writes the value of --run-as to an existing agent configuration, if chooseAccounts
// found that no job could run with the current setting.
func (s *setup) replaceRunAs(ctx context.Context) error {
	if !s.replacesRunAs {
		return nil
	}
	return s.change(fmt.Sprintf("set \"run_as: %s\" in %s", s.RunAs, agentFile), func() error {
		path, err := filepath.EvalSymlinks(s.path(agentFile))
		if err != nil {
			return err
		}
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if text, err = yamlconf.SetKey(agentFile, text, "run_as", s.RunAs); err != nil {
			return err
		}
		// A later step starts the agent, even if this run is interrupted and repeated. Jobs keep running.
		if s.isActive(ctx, agentUnit) {
			if err := s.run(ctx, "systemctl", "stop", agentUnit); err != nil {
				return err
			}
		}
		return writeFile(path, text, info.Mode().Perm()) // it may contain a token
	})
}
