package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"rcd/agent/config"
	"rcd/agent/proc"
	"rcd/agent/state"
	"rcd/cmd/rcd/internal/firstformat"
	"rcd/controller"
	"rcd/internal/auth/credfile"
	"rcd/internal/net/pki"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/textfmt"
	"rcd/internal/text/yamlconf"
	"rcd/raftnode"
)

// dataDropIn lets the unit of the controller write to a data directory other than the default.
const dataDropIn = unitDir + "/rcd-serve.service.d/data.conf"

// inspect reads the state of the machine, and decides whether it creates a cluster. It changes nothing.
func (s *setup) inspect(ctx context.Context) error {
	if !exists(s.path("/run/systemd/system")) {
		return errors.New(`rcd init needs systemd, which does not manage this machine; start rcd serve and rcd agent yourself, as in "Without systemd" in docs/reference/install.md, or for a trial run: rcd dev`)
	}
	if s.UID != 0 {
		return errors.New("rcd init needs root; run it with sudo, or for a cluster without root, run: rcd dev")
	}
	var unstartable error
	s.serve, unstartable = s.Controller(s.environment(controllerEnv))
	if s.serve.DataDir == "" {
		return unstartable
	}
	for _, hidden := range []string{"/home", "/root"} { // by ProtectHome
		if slashpath.Within(s.serve.DataDir, s.path(hidden)) {
			return fmt.Errorf("the unit %s cannot access %s; move that directory to %s, and remove the data setting", controllerUnit, s.serve.DataDir, controllerData)
		}
	}
	s.agentDir = s.path(config.DataDirIn(s.path(agentFile)))
	if err := cmp.Or(s.readFlags(), s.checkOwnDirectory(), firstformat.Check(s.serve.DataDir), firstformat.Check(s.agentDir), s.readController()); err != nil {
		return err
	}
	listsControllers, err := s.readAgent()
	if err != nil {
		return err
	}
	if err := cmp.Or(s.readCode(ctx), s.checkNotByHand(ctx, controllerUnit, s.serve.DataDir), s.checkNotByHand(ctx, agentUnit, s.agentDir)); err != nil {
		return err
	}
	switch {
	case s.isController:
		return unstartable
	case s.joining.Code != "":
		return nil
	case s.isHost:
		if unstartable != nil {
			s.warnf("the controller cannot start: %v", unstartable)
		}
		return nil
	case listsControllers && len(s.serve.Join) == 0:
		return fmt.Errorf("%s lists the controllers of a cluster; run rcd init with a join code, or remove that key to create a cluster", agentFile)
	}
	s.isController = true
	s.isFirst = len(s.serve.Join) == 0
	return unstartable
}

var (
	rackName = regexp.MustCompile(`^[\w./-]{0,64}$`) // 64 is the limit of a controller
	hostName = regexp.MustCompile(`^\w[\w.-]{0,252}$`)
)

// readFlags checks the flags, because no later run corrects the files that get their values. It adds the
// port to Advertise.
func (s *setup) readFlags() error {
	if !rackName.MatchString(s.Rack) {
		return fmt.Errorf("--rack %q is invalid; use up to 64 letters, digits and . _ / -, such as r7", s.Rack)
	}
	if s.RunAs != "" && s.RunAs != config.RunAsPerUser && s.RunAs != config.RunAsSubmitter {
		if _, err := (&config.Config{RunAs: s.RunAs}).Accounts(); err != nil {
			return fmt.Errorf("--run-as needs per-user, submitter or an existing user: %w", err)
		}
	}
	if s.Advertise == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(s.Advertise)
	if err != nil {
		host, port = strings.Trim(s.Advertise, "[]"), s.port()
	}
	usable := hostName.MatchString(host)
	if ip := net.ParseIP(host); ip != nil {
		usable = !ip.IsUnspecified()
	}
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 || !usable {
		return fmt.Errorf("--advertise %q is invalid; use HOST or HOST:PORT, with an address that other machines can reach", s.Advertise)
	}
	s.Advertise = net.JoinHostPort(host, port)
	return nil
}

// port returns the port on which the controller listens.
func (s *setup) port() string {
	_, port, _ := net.SplitHostPort(s.serve.Listen) // Machine.Controller has checked it
	return port
}

func (s *setup) readController() error {
	var stored controller.Credentials
	if err := readJSON(filepath.Join(s.serve.DataDir, credfile.Name), &stored); err != nil {
		return err
	}
	s.isController = stored.Secret != "" || raftnode.HasLog(s.serve.DataDir)
	if !s.isController {
		return nil
	}
	s.isFirst = stored.ClusterID == "" && len(s.serve.Join) == 0
	authority, err := pki.NewAuthority(cmp.Or(stored.Secret, s.serve.ClusterKey))
	if err != nil {
		return fmt.Errorf("%s contains cluster data, but the cluster secret is missing; set RCD_CLUSTER_KEY in %s", s.serve.DataDir, controllerEnv)
	}
	s.pins = append(s.pins, authority.Pin())
	return nil
}

func (s *setup) readAgent() (listsControllers bool, err error) {
	var file struct {
		Host        string `yaml:"host"`
		RunAs       string `yaml:"run_as"`
		Token       string `yaml:"token"`
		CAPin       string `yaml:"ca_pin"`
		Controllers any    `yaml:"controllers"`
	}
	if text, err := os.ReadFile(s.path(agentFile)); err == nil {
		if err := yamlconf.DecodeLoose(agentFile, text, &file); err != nil {
			return false, err
		}
	}
	var stored config.Credentials
	if err := readJSON(filepath.Join(s.agentDir, credfile.Name), &stored); err != nil {
		return false, err
	}
	env := s.environment(agentEnv)
	s.runAs = file.RunAs
	s.host = cmp.Or(file.Host, state.HostName(s.agentDir))
	s.isHost = cmp.Or(file.Token, env["RC_TOKEN"], stored.Token) != ""
	if s.isHost {
		pin, _ := pki.ParsePin(cmp.Or(file.CAPin, env["RC_CA_PIN"])) // the agent reports an invalid one
		s.pins = append(s.pins, cmp.Or(pin, stored.CAPin))
	}
	return file.Controllers != nil, nil
}

// checkOwnDirectory refuses a data directory that other programs may use, such as /srv, because the
// account of the controller gets all files of root in it.
func (s *setup) checkOwnDirectory() error {
	data := s.serve.DataDir
	if data == s.path(controllerData) || exists(s.path(dataDropIn)) {
		return nil
	}
	files, _ := os.ReadDir(data) // it may not exist yet
	info, err := os.Stat(data)
	if err != nil || len(files) == 0 || info.Mode()&0o077 == 0 {
		return nil
	}
	return fmt.Errorf("%s may contain other programs' files, which the account %s would then own; set data to a dedicated directory, or if it already is one, run: sudo chmod 700 %s",
		data, controllerUser, textfmt.ShellWord(data))
}

// checkNotByHand returns an error if a daemon uses a data directory outside of its unit.
func (s *setup) checkNotByHand(ctx context.Context, unit, dir string) error {
	daemon, running := proc.ReadPIDFile(filepath.Join(dir, proc.PIDFile))
	if !running || s.property(ctx, unit, "MainPID") == strconv.Itoa(daemon.PID) {
		return nil
	}
	return fmt.Errorf("an rcd outside of the unit %s uses %s; stop it with sudo kill %d, which does not stop jobs, and run rcd init again", unit, dir, daemon.PID)
}

// readJSON leaves v unchanged if the file does not exist.
func readJSON(path string, v any) error {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, v)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w; restore or remove the file", path, err)
	}
	return nil
}
