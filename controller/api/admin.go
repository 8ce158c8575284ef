package api

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

// fault quarantines a device until an operator clears it.
func (s *server) fault(ctx context.Context, c *call, in wire.FaultRequest) (any, error) {
	if host, _ := model.SplitDeviceID(c.target); !c.who.ActsFor(host) {
		return nil, refuse(wire.CodeForbidden, "the token of agent %s cannot report for another host", c.who.Name).with(steps.ShowSelf)
	}
	_, err := s.propose(ctx, c, &command.DeviceFault{Device: c.target, Detail: in.Reason})
	return nil, err
}

// clear ends the quarantine of a device that an operator has checked.
func (s *server) clear(ctx context.Context, c *call) (any, error) {
	_, err := s.propose(ctx, c, &command.DeviceClear{Device: c.target})
	return nil, err
}

// retire removes a device.
func (s *server) retire(ctx context.Context, c *call) (any, error) {
	_, err := s.propose(ctx, c, &command.DeviceRetire{Device: c.target})
	return wire.Retired{Retired: c.target,
		Note: "its jobs stay in the history; the device returns when an agent that declares it registers, so remove it from the agent's configuration too"}, err
}

// retireHost removes a host and its devices.
func (s *server) retireHost(ctx context.Context, c *call) (any, error) {
	_, err := s.propose(ctx, c, &command.DeviceRetire{Host: c.target})
	return wire.Retired{Retired: c.target,
		Note: "its devices are removed and their jobs stay in the history; an agent with this host name can register again, on any machine"}, err
}

// drain stops the placement of new jobs on a host. Its devices show the progress.
func (s *server) drain(ctx context.Context, c *call, in wire.DrainRequest) (any, error) {
	return s.proposeDrain(ctx, c, in, &command.HostDrain{Host: c.target})
}

// proposeDrain adds the options of a request to body, and proposes it.
func (s *server) proposeDrain(ctx context.Context, c *call, in wire.DrainRequest, body *command.HostDrain) (any, error) {
	body.By, body.Reason = submitterOf(c.who, in.Submitter), in.Reason
	if in.DeadlineSeconds != nil {
		if *in.DeadlineSeconds < 0 || *in.DeadlineSeconds > longestRuntime {
			return nil, badRequest("deadline_seconds is %d; use 0 to %d", *in.DeadlineSeconds, longestRuntime)
		}
		ms := *in.DeadlineSeconds * 1000
		body.DeadlineMS = &ms
	}
	_, err := s.propose(ctx, c, body)
	return nil, err
}

// undrain allows new jobs on a drained host again.
func (s *server) undrain(ctx context.Context, c *call) (any, error) {
	_, err := s.propose(ctx, c, &command.HostDrain{Host: c.target, Off: true})
	return nil, err
}

// extend increases the maximum runtime of a job.
func (s *server) extend(ctx context.Context, c *call, in wire.ExtendRequest) (any, error) {
	_, job, err := s.resolveJob(ctx, c)
	if err != nil {
		return nil, err
	}
	return s.changeJob(ctx, c, job, &command.LeaseExtend{
		Job: job.Number, By: submitterOf(c.who, in.Submitter), Identity: c.who.Scope, Admin: c.who.Role == model.RoleAdmin, MaxRuntimeS: in.MaxRuntimeSeconds,
		KeepLimit: in.MaxRuntimeSeconds == 0,
	})
}

// files records that the files of a job are complete, so that it can start.
func (s *server) files(ctx context.Context, c *call, in wire.FilesRequest) (any, error) {
	_, job, err := s.resolveJob(ctx, c)
	if err != nil {
		return nil, err
	}
	return s.changeJob(ctx, c, job, &command.FilesReady{
		Job: job.Number, By: submitterOf(c.who, in.Submitter), Identity: c.who.Scope, Admin: c.who.Role == model.RoleAdmin,
	})
}

// release ends a lease. The job shows the result.
func (s *server) release(ctx context.Context, c *call, in wire.ReleaseRequest) (any, error) {
	_, job, err := s.resolveJob(ctx, c)
	if err != nil {
		return nil, err
	}
	return s.changeJob(ctx, c, job, &command.LeaseRelease{
		Job: job.Number, By: submitterOf(c.who, in.Submitter), Identity: c.who.Scope, Admin: c.who.Role == model.RoleAdmin, Force: in.Force,
		// Jobs inside a hold that has ended may still run on its host.
		Detached: job.Host != "" && !s.backend.Attached(job.Host),
	})
}

// changeJob proposes a command for a job and responds with the job.
func (s *server) changeJob(ctx context.Context, c *call, job *model.Job, body any) (any, error) {
	result, err := s.propose(ctx, c, body)
	if err != nil {
		return nil, err
	}
	if len(result.Jobs) == 1 {
		job = result.Jobs[0]
	}
	return wireJob(c.who, job), nil
}

func (v *view) showSettings(*http.Request, auth.Identity) (any, error) {
	return v.wireSettings(), nil
}

func (v *view) wireSettings() wire.Settings {
	now := v.Settings()
	out := wire.Settings{Settings: map[string]int64{}, Defaults: map[string]int64{}}
	for _, name := range fsm.SettingNames() {
		out.Settings[name], _ = fsm.SettingValue(now, name)
		out.Defaults[name] = fsm.SettingDefault(name)
	}
	if !v.AllowsUnlimitedRetention() {
		out.Settings["keep_results_ms"], out.Defaults["keep_results_ms"] = now.KeepResults(), model.DefaultKeepResults.Milliseconds()
	}
	return out
}

// setSettings changes the settings in the body, all or none, and responds with all settings.
func (s *server) setSettings(ctx context.Context, c *call, in map[string]json.RawMessage) (any, error) {
	body := &command.ConfigSet{}
	for _, name := range slices.Sorted(maps.Keys(in)) {
		value, err := settingValue(name, string(in[name]))
		if err != nil {
			return nil, err
		}
		body.Settings = append(body.Settings, command.Setting{Name: name, Value: value})
	}
	if _, err := s.propose(ctx, c, body); err != nil {
		return nil, err
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true}) // this controller has applied the change
	if err != nil {
		return nil, err
	}
	return v.wireSettings(), nil
}

// settingValue reads an integer or, for a boolean setting, true or false. For an integer setting,
// true would silently mean 1 millisecond or 1 byte.
func settingValue(name, text string) (int64, error) {
	word := text == "true" || text == "false"
	if _, known := fsm.SettingValue(model.Settings{}, name); word && known && !fsm.SettingIsSwitch(name) {
		return 0, badRequest("%s is not a boolean; use an integer (the name shows the unit)", name)
	}
	if word {
		return map[string]int64{"true": 1, "false": 0}[text], nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, badRequest("%q needs an integer (the name shows the unit), true or false", name)
	}
	return n, nil
}

// members lists the controllers and the feature levels that they support.
func (v *view) members(*http.Request, auth.Identity) (any, error) {
	out := wire.Members{FeatureLevel: v.FeatureLevel(), Generation: v.Generation(), Members: []wire.Member{}}
	for _, m := range v.Members() {
		out.Members = append(out.Members, wire.Member{
			ID: m.ID, Incarnation: m.Incarnation, Supports: m.Supports, Build: m.Build, Since: wireTime(m.SinceMS),
		})
	}
	return out, nil
}

// lead makes a controller the leader. After the transfer, the request is repeated there, and returns
// the response.
func (s *server) lead(ctx context.Context, c *call) (any, error) {
	if c.target != s.NodeID {
		refusal, err := s.backend.TransferLeadership(ctx, c.target)
		if refusal != "" {
			return nil, refuse(wire.CodeCannotLead, "%s", refusal)
		}
		if err != nil {
			return nil, err
		}
	}
	// Only the new leader knows that the transfer has succeeded, so it writes the audit record. An
	// error from recording is ignored, because the client's retry could transfer leadership again.
	_ = s.recordAction(ctx, c, c.key+" "+c.target, &command.LeaderTransfer{ID: c.target})
	return wire.Leadership{Leader: s.NodeID, TieBreaker: s.isTieBreaker()}, nil
}

// removeMember removes a controller from the cluster, and then its row. The leader would delete the
// row too, but this command is in the log with its caller.
func (s *server) removeMember(ctx context.Context, c *call) (any, error) {
	removal, err := s.backend.RemoveMember(ctx, c.target)
	if err != nil {
		return nil, err
	}
	if removal.Member && !removal.After.Kept() {
		return nil, wouldStop(c.target, removal.Before, removal.After)
	}
	if removal.UncopiedLogs > 0 {
		return nil, wouldLoseLogs(c.target, removal.UncopiedLogs)
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil {
		return nil, err
	}
	_, err = s.propose(ctx, c, &command.MemberRemove{ID: c.target, Removed: removal.Member && v.FeatureLevel() >= command.LevelRemoved})
	var refused *refusal
	if errors.As(err, &refused) && refused.code == wire.CodeNotFound && removal.Member {
		err = nil // it had not reported itself yet, or the leader has already deleted its row
	}
	return wire.MemberRemoved{Removed: c.target, Quorum: removal.After, Warning: removal.Warning}, err
}
