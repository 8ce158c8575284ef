package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"

	"rcd/agent/config"
	"rcd/cmd/rcd/internal/doctor"
	"rcd/internal/net/localsock"
)

// printDevices prints the devices, and adds the doctor's findings to the warnings.
func (s *setup) printDevices(ctx context.Context) error {
	if !s.hasDevices {
		s.printf(`
No GPU was found, so this machine runs no jobs. Install the GPU driver, or list other
devices in %s as below. Then run rcd init again.

  run_as: %s
  devices: [board0, board1]
`, agentFile, cmp.Or(s.RunAs, config.RunAsPerUser))
		return nil
	}
	if s.DryRun {
		return nil
	}
	if table, err := s.Exec(ctx, nil, s.rcd, "agent", "devices"); err != nil {
		s.warnf("the devices cannot be listed: %v", err)
	} else {
		s.printf("\n%s\n", table)
	}
	text, failed := s.Exec(ctx, nil, s.rcd, "agent", "doctor", "-o", "json") // it also fails for a finding
	var lines []doctor.Line
	if err := json.Unmarshal([]byte(text), &lines); err != nil {
		s.warnf("the host was not checked: %v; run: sudo rcd agent doctor", cmp.Or(failed, err))
	}
	for _, line := range lines {
		if line.Check == doctor.CheckCUDA {
			s.cuda = line
		}
		isFinding := line.Status == doctor.Warning || line.Status == doctor.Error
		if !isFinding || line.Verdict == doctor.Failed { // reportCUDA prints that
			continue
		}
		if line.Fix != "" {
			line.Text += "; fix: " + line.Fix
		}
		s.warnf("%s: %s", line.Check, line.Text)
	}
	return nil
}

func (s *setup) printNextSteps() {
	rc := "rc"
	if _, err := exec.LookPath(rc); err != nil { // on RHEL, the PATH of sudo lacks /usr/local/bin
		rc = cmp.Or(s.rc, rc)
	}
	admin, where := "sudo "+rc, ""
	if s.isController {
		s.printf("This machine is a controller, at %s. For other machines, open TCP port %s.", s.address, s.port())
		s.printBackups()
		if s.serve.DataDir != s.path(controllerData) {
			admin = "sudo env RC_CONTROLLER=unix:" + filepath.Join(s.serve.DataDir, localsock.ControllerFile) + " " + rc
		}
	} else {
		s.printf("This machine has joined as a host. It needs no open port.")
		where = ", on a controller"
	}
	job := "Run your first job in a project directory"
	if !s.hasDevices {
		job += ", once a host has devices"
	}
	if !s.loggedIn && (s.SudoUser != "" || !s.isController) {
		job += ", on a machine where you are logged in"
	}
	s.printf(`
%s:
  rc init
  rc run python3 train.py
Add a colleague%[2]s:
  %[3]s token create --role client --name NAME
Add the next machine%[2]s; then run sudo rcd init CODE on the new one:
  %[3]s token create --role agent --name HOST    # or --role controller`, job, where, admin)
}
