package sim

import "rcd/fsm/command"

// massSilence checks law 4 for mass silence: if so many hosts are silent that the fault is probably
// on this side, none is written off without an operator. It ignores entries that change hosts in
// other ways.
func (s *step) massSilence() {
	const hour = 3_600_000
	fresh, silent := 0, int64(0)
	agents, settings := s.now.Agents(), s.old.Settings()
	for _, a := range agents {
		was := s.old.Agent(a.Host)
		if a.Silent && (was == nil || !was.WrittenOff || s.wroteOff[a.Host] > s.now.UptimeMS()-hour) {
			silent++
		}
		if a.WrittenOff && was != nil && !was.WrittenOff {
			fresh++
			s.wroteOff[a.Host] = s.now.UptimeMS()
		}
	}
	mass := silent > settings.MassFloor && silent*100 > settings.MassPercent*int64(len(agents))
	switch {
	case fresh == 0 || s.sets() || len(all[command.DeviceRetire](s)) > 0 || len(all[command.Sweep](s)) > 1 || s.now.UptimeMS() > hour:
	case mass && !settings.MassPermit:
		s.fail("law 4: %d hosts are written off while %d of %d are silent; more than %d and %d %% requires an operator",
			fresh, silent, len(agents), settings.MassFloor, settings.MassPercent)
	case mass && s.now.Settings().MassPermit:
		s.fail("law 4: a permit was used and is still set")
	case mass:
		s.w.count("hosts written off with a permit")
	default:
		s.w.count("hosts written off")
	}
}
