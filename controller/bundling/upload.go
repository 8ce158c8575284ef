package bundling

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/controller/api"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
)

const (
	// askWithin is the timeout for a controller's response to one upload step.
	askWithin = storeWait + 2*time.Second
	// reserveFrom is the minimum number of missing objects for which a quorum reserves disk space
	// in advance. A smaller upload takes no longer than the reservation would.
	reserveFrom = 8
)

func majority(voters int) int { return voters/2 + 1 }

// BeginBundle implements api.BundleBackend. It starts an upload, and returns the checksums of the
// objects that the client must send.
func (k *Keeper) BeginBundle(ctx context.Context, owner string, manifest []byte) ([]bundle.Sum, error) {
	_, share := k.c.Table().Settings().BundleLimits()
	return k.begin(ctx, owner, manifest, terms{share: share}, reserveFrom)
}

// BeginSpareBundle implements api.BundleBackend. It starts a best-effort upload. leave is how many
// bytes must remain available for the owner's other results afterwards. The voters are asked to
// reserve space immediately, because a voter that fetched the bundle later would evict other
// bundles to fit it.
func (k *Keeper) BeginSpareBundle(ctx context.Context, owner string, manifest []byte, leave int64) ([]bundle.Sum, error) {
	_, share := k.c.Table().Settings().BundleLimits()
	// Results may use only half of the owner's limit, so keeping leave bytes free for them requires
	// lowering the limit by twice that amount.
	return k.begin(ctx, owner, manifest, terms{share: max(share-2*leave, 1), optional: true}, 1)
}

// begin starts an upload and returns the missing objects. Of the options in o, it uses only share
// and optional. from is a threshold: if at least that many objects are missing, begin also reserves
// space on the voters.
func (k *Keeper) begin(ctx context.Context, owner string, manifest []byte, o terms, from int) ([]bundle.Sum, error) {
	m, err := bundle.DecodeManifest(manifest)
	if err != nil {
		return nil, err
	}
	table := k.c.Table()
	most, _ := table.Settings().BundleLimits()
	if size := max(m.Bytes(), bundle.Manifest{Data: m.Lists}.Bytes()); size > most {
		return nil, fmt.Errorf("%w: %s, at most %s; leave some out with .rcignore, or ask an administrator to raise max_bundle_bytes",
			api.ErrBundleTooLarge, store.Size(size), store.Size(most))
	}
	key := keyOf(owner, bundle.SumOf(manifest))
	target, missing, err := k.beginAnywhere(ctx, key, manifest, terms{after: table.LastJob(), share: o.share, optional: o.optional})
	if err != nil {
		return nil, err
	}
	var forward *forwarder
	if len(missing) >= from {
		begun, err := k.reserve(ctx, key, manifest, terms{after: table.LastJob(), optional: o.optional})
		if err != nil {
			return nil, err
		}
		if target == k.config.NodeID {
			forward = k.newForwarder(key, missing, begun)
		}
	}
	var hosts hostWait
	// Only submissions wait for hosts. A host holds back its objects while the user downloads them,
	// and saving results must not wait for that.
	if target == k.config.NodeID && !m.Results {
		missing, hosts = k.leaveToHosts(key, missing)
	}
	k.renew(key, table.LastJob())
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.leases[key]
	l.target, l.forwarder = target, forward
	l.hosts = hosts
	k.leases[key] = l
	return missing, nil
}

// beginAnywhere begins an upload on this controller or, if it lacks space, on another voter.
func (k *Keeper) beginAnywhere(ctx context.Context, key store.Key, manifest []byte, o terms) (target string, missing []bundle.Sum, err error) {
	missing, err = local{k}.begin(ctx, key, manifest, o)
	if !isRefusal(err) {
		return k.config.NodeID, missing, err
	}
	others := slices.DeleteFunc(k.c.Voters(), func(node string) bool { return node == k.config.NodeID })
	all := askAll(ctx, k, others, askWithin,
		func(ctx context.Context, m member) ([]bundle.Sum, error) { return m.begin(ctx, key, manifest, o) },
		func(all []response[[]bundle.Sum]) bool { return accepted(all) >= majority(len(others)+1) })
	all = append(all, response[[]bundle.Sum]{node: k.config.NodeID, err: err})
	if accepted(all) < majority(len(all)) {
		return "", nil, refuse(ctx, k, key, all)
	}
	// Choose the controller that lacks the fewest objects, so an interrupted upload resumes there.
	best := slices.MinFunc(slices.DeleteFunc(all, func(r response[[]bundle.Sum]) bool { return r.err != nil }),
		func(a, b response[[]bundle.Sum]) int { return len(a.value) - len(b.value) })
	return best.node, best.value, nil
}

// reserve asks all voters to set aside space for a bundle, and returns their responses in the order
// received. It fails if no quorum accepted and at least one voter lacked space.
func (k *Keeper) reserve(ctx context.Context, key store.Key, manifest []byte, o terms) ([]response[[]bundle.Sum], error) {
	voters := k.c.Voters()
	all := askAll(ctx, k, voters, askWithin,
		func(ctx context.Context, m member) ([]bundle.Sum, error) { return m.begin(ctx, key, manifest, o) },
		func(all []response[[]bundle.Sum]) bool { return accepted(all) >= majority(len(voters)) })
	if isRefused(all) {
		return nil, refuse(ctx, k, key, all)
	}
	return all, nil
}

func isRefusal(err error) bool {
	return errors.Is(err, store.ErrNoRoom) || errors.Is(err, store.ErrShare)
}

func accepted[T any](all []response[T]) (n int) {
	for _, r := range all {
		if r.err == nil {
			n++
		}
	}
	return n
}

// isRefused reports whether an upload has failed for lack of space: fewer than a quorum accepted
// it, and at least one voter was full or found the owner's storage limit exceeded.
func isRefused[T any](all []response[T]) bool {
	return accepted(all) < majority(len(all)) && slices.ContainsFunc(all, func(r response[T]) bool { return isRefusal(r.err) })
}

// refuse handles an upload that no quorum had space for. It ends the bundle's protection from
// eviction on this controller, and combines the voters' errors into one error for the user.
func refuse[T any](ctx context.Context, k *Keeper, key store.Key, all []response[T]) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	k.endLeases(func(leased store.Key, _ lease) bool { return leased == key })
	slices.SortFunc(all, func(a, b response[T]) int { return strings.Compare(a.node, b.node) })
	var full, silent []string
	reason := ""
	for _, r := range all {
		switch {
		case errors.Is(r.err, store.ErrShare):
			return fmt.Errorf("%w: the files of your jobs would take %s; wait until some have ended, fetch or purge old results (see: rc files --unfetched), or ask an administrator for more (max_bundle_share_bytes, bundle_space)",
				api.ErrBundleShare, detail(r.err, store.ErrShare))
		case errors.Is(r.err, store.ErrNoRoom):
			full = append(full, r.node)
			if reason == "" {
				reason = "on " + r.node + ", " + detail(r.err, store.ErrNoRoom)
			}
		case r.err != nil:
			silent = append(silent, r.node)
		}
	}
	if len(full) > 1 {
		reason += "; no room on " + strings.Join(full[1:], ", ") + " either"
	}
	if len(silent) > 0 {
		reason += "; no response from " + strings.Join(silent, ", ")
	}
	return fmt.Errorf("%w: %s; send fewer files, or ask an administrator to free space or to raise bundle_space", api.ErrBundleNoRoom, reason)
}

// detail returns the message of err without the prefix added by the sentinel error kind.
func detail(err, kind error) string { return strings.TrimPrefix(err.Error(), kind.Error()+": ") }

// target returns the controller that receives the upload of a bundle.
func (k *Keeper) target(key store.Key) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	if target := k.leases[key].target; target != "" {
		return target
	}
	return k.config.NodeID
}

// forwarderOf returns the forwarder that is replicating a bundle's upload to other voters, or nil.
func (k *Keeper) forwarderOf(key store.Key) *forwarder {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.leases[key].forwarder
}

var errBeginAgain = fmt.Errorf("%w; upload them again", api.ErrBundleMissing)

// PutBundleObject implements api.BundleBackend. It stores one object on the controller that was
// chosen to receive the upload, and queues the object for replication if the upload has a
// forwarder.
func (k *Keeper) PutBundleObject(ctx context.Context, owner string, id, sum bundle.Sum, object []byte) error {
	key := keyOf(owner, id)
	switch err := k.member(k.target(key)).put(ctx, key, sum, object); {
	case err == nil:
		k.renew(key, 0)
		if f := k.forwarderOf(key); f != nil {
			f.add(sum)
		}
		return nil
	case errors.Is(err, store.ErrNotListed):
		return api.ErrNotInBundle
	case errors.Is(err, bundle.ErrInvalid), ctx.Err() != nil:
		return err
	}
	return errBeginAgain // a new upload goes to another controller if this one is full or down
}

// StoreBundle implements api.BundleBackend. It replicates a finished upload to a quorum, and
// reports the progress.
func (k *Keeper) StoreBundle(ctx context.Context, owner string, id bundle.Sum) (api.BundleProgress, error) {
	key, o := keyOf(owner, id), terms{after: k.c.Table().LastJob()}
	if state, pending := k.awaitHosts(ctx, key); pending {
		k.renew(key, o.after)
		return api.BundleProgress{Bytes: state.Have, Total: state.Total}, nil
	}
	target := k.target(key)
	// The controller that received the upload must have every object before the others fetch from
	// it.
	source := k.keepOn(ctx, []string{target}, key, o)[0].value
	if ctx.Err() != nil {
		return api.BundleProgress{}, ctx.Err()
	}
	if !source.Stored {
		return api.BundleProgress{}, errBeginAgain
	}
	k.renew(key, o.after)
	o.from = target
	if f := k.forwarderOf(key); f != nil {
		if left := int64(f.await(ctx)); left > 0 {
			return api.BundleProgress{Bytes: source.Total - source.Total*left/int64(len(f.upload)), Total: source.Total}, nil
		}
		o.unhurried = f.stop()
	}
	all := k.keepOn(ctx, k.c.Voters(), key, o)
	if isRefused(all) {
		return api.BundleProgress{}, refuse(ctx, k, key, all)
	}
	// Report the largest number of bytes that a majority of the voters have all stored.
	have := []int64{0}
	for _, r := range all {
		have = append(have, r.value.Have)
	}
	slices.Sort(have)
	return api.BundleProgress{Stored: isStored(all, len(all)), Bytes: have[len(have)-majority(len(all))], Total: source.Total}, nil
}

// ConfirmBundle implements api.BundleBackend. It checks that a quorum has a bundle, and protects
// the bundle from eviction while the caller submits its job.
func (k *Keeper) ConfirmBundle(ctx context.Context, owner string, id bundle.Sum) (int64, error) {
	all := k.keepOn(ctx, k.c.Voters(), keyOf(owner, id), terms{after: k.c.Table().LastJob()})
	switch {
	case isStored(all, len(all)):
		return all[slices.IndexFunc(all, func(r response[keepState]) bool { return r.value.Stored })].value.Bytes, nil
	case ctx.Err() != nil:
		return 0, ctx.Err()
	}
	return 0, errBeginAgain
}

// keepOn asks the given controllers to protect a bundle from eviction and to report how much of it
// they store (see member.keep). It returns as soon as a majority of them have the whole bundle, or
// else when all have responded or timed out.
func (k *Keeper) keepOn(ctx context.Context, nodes []string, key store.Key, o terms) []response[keepState] {
	return askAll(ctx, k, nodes, askWithin,
		func(ctx context.Context, m member) (keepState, error) { return m.keep(ctx, key, o) },
		func(all []response[keepState]) bool { return isStored(all, len(nodes)) })
}

// isStored reports whether a majority of the voters has stored a bundle.
func isStored(all []response[keepState], voters int) bool {
	n := 0
	for _, r := range all {
		if r.value.Stored {
			n++
		}
	}
	return n >= majority(voters)
}
