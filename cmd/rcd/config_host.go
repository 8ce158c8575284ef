package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent"
	"rcd/agent/config"
	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/controller"
)

// This file has the part of rcd config check that depends on the state of the host. An obstacle to
// each start is an error. One that the service may not have is a condition; see undecided.

// undecided records why the daemon would not start from this shell, and when it starts nevertheless.
func (f *checkedFile) undecided(cause error, condition string) {
	f.obstacles, f.StartsIf = append(f.obstacles, cause), append(f.StartsIf, condition)
}

func (f *checkedFile) checkControllerHost(c *serveCmd, serve controller.Config) error {
	invalid := func(flag string, err error) error {
		return c.located(&controller.FlagError{Flags: []string{flag}, Err: fmt.Errorf("--%s %w", flag, err)})
	}
	if err := f.checkWritable(c.Data); err != nil {
		return invalid("data", err)
	}
	if err := serve.CheckData(); errors.Is(err, fs.ErrPermission) {
		f.undecided(err, "the files in "+c.Data+" are intact; to check them, run this command as root")
	} else if err != nil {
		return explainDamage(err, serve)
	}
	f.checkOwner(c)
	for i, address := range []string{c.Listen, c.HTTP, c.PlainHTTP} {
		if address == "" {
			continue
		}
		if err := f.checkPort(address, c.Data); err != nil {
			return invalid(listenFlags[i], err)
		}
	}
	return nil
}

func (f *checkedFile) checkAgentHost(c config.Config) error {
	if err := agent.CheckConfig(c); err != nil {
		return err
	}
	if err := f.checkWritable(c.DataDir); err != nil {
		return fmt.Errorf("data_dir %w", err)
	}
	f.Notices = append(f.Notices, agent.Warnings(c)...)
	if err := f.checkParts(c); err != nil {
		return err
	}
	if !c.Auto {
		return nil
	}
	// With a driver that is not ready, the agent starts and waits for it.
	if devices, _, err := agent.InspectGPUs(context.Background(), c, probe.All()); len(devices) == 0 && !errors.Is(err, probe.ErrNotReady) {
		cause := errors.New("devices: auto finds no GPU")
		if err != nil {
			cause = fmt.Errorf("%w: %w", cause, err)
		}
		f.undecided(cause, "a GPU driver lists a GPU; on a host without GPUs, list the devices by name")
	}
	return nil
}

// checkParts returns an error if a GPU of this host cannot be divided as configured.
func (f *checkedFile) checkParts(c config.Config) error {
	if !slices.ContainsFunc(c.Devices, func(d config.Device) bool { return d.Parts > 1 && !d.Simulated }) {
		return nil
	}
	devices, notices, _ := agent.InspectGPUs(context.Background(), c, probe.All()) // the agent waits for the driver
	f.Notices = append(f.Notices, notices...)
	for _, d := range devices {
		if d.Indivisible {
			return fmt.Errorf("device %q: %s", d.Name, d.Detail)
		}
	}
	return nil
}

// checkWritable returns an error if no user can write or create a data directory.
func (f *checkedFile) checkWritable(dir string) error {
	at, err := existingDir(dir)
	if err != nil {
		return fmt.Errorf("cannot be created: %w; use another directory", err)
	}
	var system unix.Statfs_t
	if unix.Statfs(at, &system) == nil && (system.Type == unix.PROC_SUPER_MAGIC || system.Type == unix.SYSFS_MAGIC) {
		return fmt.Errorf("cannot be created: %s cannot contain files; use another directory", at)
	}
	if err := unix.Access(at, unix.W_OK|unix.X_OK); errors.Is(err, unix.EACCES) {
		f.undecided(fmt.Errorf("this user cannot write %s", at), "the service user can write "+dir)
	} else if err != nil {
		return fmt.Errorf("cannot be written: %s: %w; use another directory", at, err)
	}
	return nil
}

// checkOwner checks the files of a controller with the permissions of the owner of its data directory,
// who is probably the user of the service. Only root can do so.
func (f *checkedFile) checkOwner(c *serveCmd) {
	info, err := os.Stat(c.Data)
	if err != nil || os.Geteuid() != 0 || ownerOf(info) == 0 {
		return
	}
	name := strconv.Itoa(int(ownerOf(info)))
	as := &proc.User{UID: ownerOf(info), GID: info.Sys().(*syscall.Stat_t).Gid}
	if owner, err := user.LookupId(name); err == nil {
		name = owner.Username
		groups, _ := owner.GroupIds() // without them, the check is stricter
		for _, group := range groups {
			if id, err := strconv.ParseUint(group, 10, 32); err == nil {
				as.Groups = append(as.Groups, uint32(id))
			}
		}
	}
	paths := []string{f.File, c.HTTPCert, c.HTTPKey, c.WebhookSecretFile}
	entries, _ := os.ReadDir(c.Data) // CheckData has reported a directory that root cannot read
	for _, entry := range entries {
		isDataDir := entry.IsDir() && entry.Name() != "lost+found"
		if entry.Type().IsRegular() || isDataDir {
			paths = append(paths, filepath.Join(c.Data, entry.Name()))
		}
	}
	for _, path := range paths {
		err := as.Do(func() error { return unix.Faccessat(unix.AT_FDCWD, path, unix.R_OK, unix.AT_EACCESS) })
		if errors.Is(err, unix.EACCES) {
			f.undecided(fmt.Errorf("user %s owns %s, but cannot read %s", name, c.Data, path), "the service user can read "+path)
		}
	}
}

func ownerOf(info fs.FileInfo) uint32 { return info.Sys().(*syscall.Stat_t).Uid }

// checkPort returns an error if an address would still be in use after the controller of the data
// directory has stopped.
func (f *checkedFile) checkPort(address, data string) error {
	at, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return fmt.Errorf("%q is not usable: %w", address, err)
	}
	pidFile := filepath.Join(data, proc.PIDFile)
	own, running := proc.ReadPIDFile(pidFile)
	written, err := os.Stat(pidFile)
	running = running && err == nil
	holders := portHolders(at)
	for _, h := range holders {
		switch {
		case running && h.pid == own.PID:
		case running && h.pid == 0 && h.uid == ownerOf(written): // unknown PID, but the controller's user
		case running || (h.pid != 0 && !h.isController()):
			return fmt.Errorf("%q is in use by %s; stop it or use another port", address, h)
		default:
			// The service may have another data directory than this shell.
			f.undecided(fmt.Errorf("%s is in use by %s", address, h), "that process stops first (a restart does this if it is this controller)")
		}
	}
	if len(holders) == 0 && isPrivileged(at.Port) {
		f.undecided(fmt.Errorf("this user cannot listen on port %d", at.Port), "the service has CAP_NET_BIND_SERVICE, as in rcd-serve.service")
	}
	return nil
}
