package ssh

import (
	"context"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/model"
	"rcd/wire"
)

// claimTimeout limits how long a cluster that does not respond delays ssh for a host of the user.
const claimTimeout = 3 * time.Second

// Claims reports whether a host name of ssh means a hold, a job or a device. It prints nothing. A host to which
// the configuration of the user gives an address is never one. Only the cluster can distinguish rc-box.gpu0
// from rc-login.lab, so a name with a dot may need a request.
func (f *Files) Claims(ctx context.Context, host string, conf config.Config) bool {
	name, ok := strings.CutPrefix(host, HostPrefix)
	if own, err := userConfig(); !ok || (err == nil && own.hasAddressOf(host)) {
		return false
	}
	if context, rest, ok := strings.Cut(name, HostContext); ok {
		if conf, name = config.Load(context, conf.Env, io.Discard), rest; conf.Err != nil {
			return false
		}
	}
	if _, isJob := model.ParseJobID(name); isJob || f.knows(host) {
		return true
	}
	if !strings.Contains(name, ".") {
		return false
	}
	c, err := conf.NewClient(client.Options{})
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	id, _ := FindDevice(ctx, c, name)
	return id != ""
}

// SendPlace returns the arguments with which ssh sends the directory and the virtual environment in o,
// and rc's umask, to the session. It sets variables of this process for that, because SetEnv would replace that
// of the user.
func SendPlace(o client.SubmitOptions) []string {
	_, _ = os.Setenv(model.SSHCwdEnv, o.ClientCwd), os.Setenv(model.SSHVenvEnv, o.ClientVenv) // paths are valid values
	_ = os.Setenv(model.SSHUmaskEnv, string(config.Umask))
	_ = os.Setenv(model.SSHPrivateGroupEnv, strconv.FormatBool(config.PrivateGroup()))
	return []string{"-o", "SendEnv=" + model.SSHCwdEnv + " " + model.SSHVenvEnv + " " + model.SSHUmaskEnv + " " + model.SSHPrivateGroupEnv}
}

// knows reports whether a host had an SSH server of rc.
func (f *Files) knows(host string) bool {
	text, _ := os.ReadFile(f.Path("known_hosts"))
	return strings.Contains("\n"+string(text), "\n"+strings.ToLower(host)+" ")
}

// FindDevice is DeviceNamed in a cluster. It reads all devices only if the name is not HOST.DEVICE in the same case.
func FindDevice(ctx context.Context, c *client.Client, name string) (string, error) {
	if at := strings.LastIndex(name, "."); at >= 0 {
		likely, _, err := c.SelectDevices(ctx, wire.DeviceQuery{Prefix: model.DeviceID(name[:at], name[at+1:]), Limit: 1}, client.Since{})
		if id := DeviceNamed(likely, name); id != "" || err != nil {
			return id, err
		}
	}
	devices, err := c.Devices(ctx)
	return DeviceNamed(devices, name), err
}

// DeviceNamed returns the ID of the device that HOST.DEVICE means, or "".
func DeviceNamed(devices []wire.DeviceView, name string) string {
	for _, d := range devices {
		if strings.EqualFold(strings.ReplaceAll(d.Device.ID, ":", "."), name) {
			return d.Device.ID
		}
	}
	return ""
}
