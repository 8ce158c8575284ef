package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// storyCommands are the verbs that make a command of an entry.
//
//	register box gpu0 ceiling=1h vram=80G, gpu1 detected:vram=40G (restarted)
//	register box gpu0 vram=80G (shares GPUs, parts gpu0 4)       submit ann gpu vram=10 -- embed
//	hello box (checked, supervises j-1)
//	labels box detected gpu0 vram=80G, gpu1 vram=40G
//	sheet box gpu0 "text"               sheet box "text"
//	fault box:gpu0 "XID 79" (from its agent)
//	clear box:gpu0      retire box:gpu0      retire host box
//	drain box "new fans" (deadline 2h)       undrain box      drain rack r1
//	submit ann box:gpu0 runtime=2h priority=3 key=k1 -- train, vram>=40G -- eval
//	submit ann vram count=4 hosts=2 retries=1 -- train
//	submit ann vram after=j-1+a-2 after-any=j-5 timeout=10m -- report
//	submit ann vram each=seed:0+1 only=1 at-once=2 max-fails=1 -- train {seed}      kill a-1 by ann
//	submit bob vram preemptible -- sweep
//	submit ann vram setup -- train       finish j-1 exit 1 (in its setup)
//	submit ann vram results -- train     store j-1 (too large)      spare j-1      evict j-1
//	allocate ann box:gpu0 -- probe
//	start j-1           finish j-1 exit 0    kill j-1 by bob (admin, detached)
//	requeue j-1 by ann (admin)          finish j-1 exit 0 (warned)      finish j-1 timed-out
//	release j-1 by ann (admin, detached, force)        extend j-1 to 4h by ann
//	submit ann box:gpu0 hold runtime=2h session=1m      submit ann inside j-1 -- test
//	sweep silent box 5m detached, silent far 30s, contact near, missing l-1 5m, unordered j-2
//	sweep client j-1 silent 30s, client j-2 contact
//	sweep idle j-1 30m, idle j-2 0s     extend j-1 by ann
//	service llm ann vram yield-after=10m share=bob -- serve      stop-service llm by ann (admin)
//	start-service llm by ann      remove-service llm by ann      wake llm      sweep serves j-1 10m
//	set aging_ms=30m    prune 100            quota * 4
//	group vision ann+eve box+far             submit ann vram -- train (logged in)
//	member c1 knows 1   member c1 leaves     raise to 2
//	checkpoint at 4 of 3 c1=good c2=good c3=bad
//	token ann client s1 (ttl 30d)            the secret is "s1"; option: same user
//	invite box agent code1 (ttl 30d)         join code1 as s2         revoke box
//
// Before a verb, "as-term 1" sets the term of the proposer, and "poisoned" makes the entry break an
// invariant.
var storyCommands map[string]func(*player, *words) (stepCommand, error)

// storyActs are the verbs without a command.
//
//	level 2             the cluster begins at that feature level instead of the highest; must be first
//	lead c2 (clock 1h ahead)            the next term begins, led by c2
//	elect               Raft elects a leader that has not begun its epoch
//	pass 5m             time passes
//	snapshot and restore                continue from a snapshot
//	devices  jobs  queue  clock  withheld  job j-1  returns box:gpu0
//	matching vram>=40G  history box:gpu0  sheet-of box:gpu0  why j-3  results j-1
var storyActs map[string]func(*player, *words) (string, error)

func init() { // not in the declaration, because the verbs use the tables
	storyCommands = map[string]func(*player, *words) (stepCommand, error){
		"register": parseRegister, "hello": parseReport, "labels": parseLabels, "sheet": parseSheet,
		"fault": parseFault, "clear": parseClear, "retire": parseRetire,
		"drain": parseDrain, "undrain": parseUndrain,
		"submit": parseSubmit, "start": parseStart, "finish": parseFinish,
		"requeue": parseRequeue, "kill": parseKill, "release": parseRelease, "extend": parseExtend, "files-ready": parseFilesReady,
		"store": parseStore, "spare": parseSpare, "evict": parseEvict,
		"sweep": parseSweep, "set": parseSet, "quota": parseQuota, "prune": parsePrune, "group": parseGroup,
		"member": parseMember, "raise": parseRaise, "checkpoint": parseCheckpoint,
		"service": parseService, "wake": parseWake,
		"start-service": parseServiceStart, "stop-service": parseServiceStop, "remove-service": parseServiceRemove,
		"token": parseToken, "invite": parseInvite, "join": parseJoin, "revoke": parseRevoke,
	}
	storyActs = map[string]func(*player, *words) (string, error){
		"level": actLevel, "lead": actLead, "elect": actElect, "pass": actPass, "snapshot": actSnapshot,
		"devices": actDevices, "jobs": actJobs, "queue": actQueue, "clock": actClock, "withheld": actWithheld,
		"job": actJob, "returns": actReturns, "matching": actMatching, "history": actHistory, "sheet-of": actSheetOf,
		"why": actWhy, "results": actResults,
	}
}

func actLevel(p *player, w *words) (string, error) {
	n, err := w.number()
	switch {
	case err != nil:
		return "", err
	case p.index != 0:
		return "", errors.New("level must be the first step")
	case n < firstLevel || n > featureLevel:
		return "", fmt.Errorf("no such feature level %d", n)
	}
	p.level = uint32(n)
	return section("cluster", []string{fmt.Sprintf("begins at feature level %d", n)}), nil
}

// actLead begins the epoch of the next term. Options set the clock of its leader, and that it sends
// webhooks. "in term 1" tries to begin a term that is not the current term of Raft.
func actLead(p *player, w *words) (string, error) {
	node := w.next()
	if err := p.otherClock(w); err != nil {
		return "", err
	}
	how := manner{believed: p.term + 1}
	if word, ok := w.value("in term"); ok {
		n, err := strconv.ParseUint(word, 10, 64)
		if err != nil {
			return "", err
		}
		how.believed = n
	} else {
		p.term++
		p.began = p.stamp
	}
	output, err := p.propose(how, []stepCommand{{body: &command.EpochBegin{Node: node, MedianMS: p.stamp / nsPerMS, Webhooks: w.flag("sends webhooks")}}})
	if err == nil && p.m.View().FeatureLevel() < p.level {
		err = p.raiseNewCluster()
	}
	return output, err
}

// otherClock parses "clock 1h ahead" or "clock 1h behind".
func (p *player) otherClock(w *words) error {
	rest, ok := w.option("clock")
	if !ok {
		return nil
	}
	if len(rest) != 2 || (rest[1] != "ahead" && rest[1] != "behind") {
		return errors.New("use clock 1h ahead, or clock 1h behind")
	}
	ms, err := parseMS(rest[0])
	if rest[1] == "behind" {
		ms = -ms
	}
	p.stamp += ms * nsPerMS
	return err
}

func actElect(p *player, _ *words) (string, error) {
	p.term++
	p.began = p.stamp
	return section("raft", []string{fmt.Sprintf("has a leader in term %d, which has not begun", p.term)}), nil
}

func actPass(p *player, w *words) (string, error) {
	ms, err := w.ms()
	p.stamp += ms * nsPerMS
	p.passed += ms
	return section("clock", []string{span(p.passed) + " since the start of the story"}), err
}

func actSnapshot(p *player, w *words) (string, error) {
	w.expect("and")
	w.expect("restore")
	var b bytes.Buffer
	if _, err := p.m.Snapshot().WriteTo(&b); err != nil {
		return "", err
	}
	m := p.newMachine()
	if err := m.Restore(&b); err != nil {
		return "", err
	}
	if m.Digest() != p.m.Digest() {
		return "", fmt.Errorf("the restored state is %s, it was %s", m.View(), p.m.View())
	}
	p.m = m
	return section("result", []string{"a machine restored from a snapshot of index " + fmt.Sprint(m.Index()) + " has the same digest"}), m.Check()
}

func parseSweep(p *player, w *words) (stepCommand, error) {
	b := &command.Sweep{EpochMS: p.sinceEpochMS()}
	if word, ok := w.value("epoch"); ok {
		ms, err := parseMS(word)
		if err != nil {
			return stepCommand{}, err
		}
		b.EpochMS = ms
	}
	process := processOption(w)
	for len(w.rest) > 0 {
		if err := p.evidence(w, b, process); err != nil {
			return stepCommand{}, err
		}
		if len(w.rest) > 0 {
			w.expect(",")
		}
	}
	return stepCommand{body: b}, nil
}

// evidence parses one item of a sweep.
func (p *player) evidence(w *words, b *command.Sweep, process string) error {
	switch kind := w.next(); kind {
	case "silent", "contact":
		name := w.next()
		h, err := p.host(name)
		if err != nil {
			return err
		}
		instance := h.instance()
		if process != "" {
			instance = process
		}
		if kind == "contact" {
			b.Contacts = append(b.Contacts, command.AgentContact{Host: name, Instance: instance})
			return nil
		}
		s := command.AgentSilence{Host: name, Instance: instance}
		if s.SilenceMS, err = w.ms(); err != nil {
			return err
		}
		if w.skip("detached") {
			s.DetachedMS = s.SilenceMS
		}
		b.Silent = append(b.Silent, s)
		return nil
	case "missing":
		lease, err := parseLease(w.next())
		if err != nil {
			return err
		}
		ms, err := w.ms()
		b.Missing = append(b.Missing, command.MissingLease{Lease: lease, MissingMS: ms})
		return err
	case "unordered":
		j, err := w.job(p)
		if err == nil {
			b.Unordered = append(b.Unordered, j.Number)
		}
		return err
	case "client":
		j, err := w.job(p)
		if err != nil {
			return err
		}
		s := command.SessionSilence{Job: j.Number}
		if !w.skip("contact") {
			w.expect("silent")
			s.SilenceMS, err = w.ms()
		}
		b.Sessions = append(b.Sessions, s)
		return err
	case "idle":
		j, err := w.job(p)
		if err != nil {
			return err
		}
		ms, err := w.ms()
		b.Idle = append(b.Idle, model.IdleJob{JobRef: ref(j), IdleMS: ms})
		return err
	case "serves":
		return p.serviceReport(w, b)
	default:
		return fmt.Errorf("unknown item %q; use silent, contact, missing, unordered, client, idle or serves", kind)
	}
}

func parseSet(_ *player, w *words) (stepCommand, error) {
	b := &command.ConfigSet{}
	for len(w.rest) > 0 {
		name, value, ok := strings.Cut(w.next(), "=")
		if !ok {
			return stepCommand{}, fmt.Errorf("%q is not name=value", name)
		}
		n, err := settingValue(value)
		if err != nil {
			return stepCommand{}, err
		}
		b.Settings = append(b.Settings, command.Setting{Name: name, Value: n})
	}
	return stepCommand{body: b}, nil
}

// settingValue parses a number, or a duration into milliseconds.
func settingValue(word string) (int64, error) {
	w := &words{rest: []string{word}}
	if n, err := w.number(); err == nil {
		return n, nil
	}
	return parseMS(word)
}

func parseQuota(_ *player, w *words) (stepCommand, error) {
	user := w.next()
	n, err := w.number()
	return stepCommand{body: &command.QuotaSet{User: user, Devices: n}}, err
}

// parseGroup parses a name, the members and the hosts.
func parseGroup(_ *player, w *words) (stepCommand, error) {
	b := &command.GroupSet{Name: w.next(), SetMembers: true, SetHosts: true}
	b.Members = strings.Split(w.next(), "+")
	b.Hosts = strings.Split(w.next(), "+")
	return stepCommand{body: b}, nil
}

func parsePrune(_ *player, w *words) (stepCommand, error) {
	n, err := w.number()
	return stepCommand{body: &command.JobPrune{Limit: uint32(n)}}, err
}

func parseMember(_ *player, w *words) (stepCommand, error) {
	id := w.next()
	if w.skip("leaves") {
		return stepCommand{body: &command.MemberRemove{ID: id}}, nil
	}
	w.expect("knows")
	n, err := w.number()
	return stepCommand{body: &command.MemberPut{ID: id, Incarnation: id + "-disk", Supports: uint32(n), Build: "test"}}, err
}

func parseRaise(_ *player, w *words) (stepCommand, error) {
	w.expect("to")
	n, err := w.number()
	return stepCommand{body: &command.FeatureRaise{Level: uint32(n)}}, err
}

// parseCheckpoint parses the digests of the voters, which a story gives as names.
func parseCheckpoint(_ *player, w *words) (stepCommand, error) {
	w.expect("at")
	index, err := w.number()
	if err != nil {
		return stepCommand{}, err
	}
	w.expect("of")
	voters, err := w.number()
	if err != nil {
		return stepCommand{}, err
	}
	b := &command.Checkpoint{Index: uint64(index), Voters: uint32(voters)}
	for len(w.rest) > 0 {
		node, name, ok := strings.Cut(w.next(), "=")
		if !ok {
			return stepCommand{}, fmt.Errorf("%q is not node=digest", node)
		}
		sum := rowSum(tableMeta, nil, []byte(name)).Bytes()
		b.Reports = append(b.Reports, command.DigestReport{Node: node, Digest: sum[:]})
	}
	return stepCommand{body: b}, nil
}

func parseToken(_ *player, w *words) (stepCommand, error) {
	b := &command.TokenCreate{Name: w.next(), By: "root", SameUser: w.flag("same user")}
	b.Role, _ = model.ParseRole(w.next())
	b.Hash = secretHash(w.next())
	if ttl, ok := w.value("ttl"); ok {
		var err error
		if b.TTLMS, err = parseMS(ttl); err != nil {
			return stepCommand{}, err
		}
	}
	return stepCommand{body: b}, nil
}

func parseInvite(p *player, w *words) (stepCommand, error) {
	c, err := parseToken(p, w)
	if err == nil {
		c.body.(*command.TokenCreate).Join = true
	}
	return c, err
}

func parseJoin(_ *player, w *words) (stepCommand, error) {
	b := &command.TokenExchange{Code: secretHash(w.next())}
	w.expect("as")
	b.Hash = secretHash(w.next())
	return stepCommand{body: b}, nil
}

func parseRevoke(_ *player, w *words) (stepCommand, error) {
	return stepCommand{body: &command.TokenRevoke{Target: w.next()}}, nil
}

// processOption parses "from process 1", a report of an earlier agent process.
func processOption(w *words) string {
	n, ok := w.value("from process")
	if !ok {
		return ""
	}
	return "process-" + n
}

// pinnedTarget reports whether a word is a device, not a selector.
func pinnedTarget(word string) bool {
	host, name := model.SplitDeviceID(word)
	return host != "" && !strings.ContainsAny(host+name, "=<>!, ")
}
