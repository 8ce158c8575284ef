package bundling

import (
	"context"
	"maps"
	"slices"
	"time"

	"rcd/internal/clock"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
)

// When a job finishes, its host announces that it will copy the results to the leader's cache (a
// cache upload), but sends the data only after the user has downloaded them. A submission that
// follows immediately would therefore upload what the user has just downloaded. Instead, the leader
// omits those objects from its request to the client, and waits for the host. The submission is
// still stored only when a quorum has every object.

const (
	// hostTimeout is how long a job submission waits for a host to upload the next piece of its
	// files (an object). A host sends four 1 MiB objects concurrently, so this is enough for a 3
	// Mbit/s link.
	hostTimeout = 15 * time.Second
	// hostPoll is the interval at which a waiting submission checks the store.
	hostPoll = 10 * time.Millisecond
)

// hostWait is the state of a job submission that waits for hosts to upload some of its files.
type hostWait struct {
	uploads  []store.Key
	have     int64     // bytes of the submission that were stored at the last check
	deadline time.Time // when to give up waiting for the next object
}

// addCacheUpload records that a host has announced the upload of a bundle to the cache. It also
// stops expecting earlier uploads whose manifests have since been evicted.
func (k *Keeper) addCacheUpload(s *store.Store, key store.Key) {
	k.mu.Lock()
	k.cacheUploads[key] = true
	uploads := slices.Collect(maps.Keys(k.cacheUploads))
	k.mu.Unlock()
	for _, upload := range uploads {
		if !s.Has(upload, upload.ID) {
			k.endCacheUpload(upload)
		}
	}
}

// endCacheUpload stops expecting a bundle from a host, and reports whether a job submission has
// waited for it.
func (k *Keeper) endCacheUpload(key store.Key) (awaited bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.cacheUploads, key)
	for _, l := range k.leases {
		if slices.Contains(l.hosts.uploads, key) {
			return true
		}
	}
	return false
}

// leaveToHosts decides who uploads the objects that a job submission lacks. Objects that a host has
// already announced for the cache are left to that host, and wait lists those uploads. fromClient
// lists the remaining objects, which the client must send.
func (k *Keeper) leaveToHosts(key store.Key, missing []bundle.Sum) (fromClient []bundle.Sum, wait hostWait) {
	k.mu.Lock()
	uploads := slices.Collect(maps.Keys(k.cacheUploads))
	k.mu.Unlock()
	s, wanted := k.store.Load(), sumsOf(missing)
	for _, upload := range uploads {
		if upload.Owner != key.Owner { // owners share no objects
			continue
		}
		before := len(wanted)
		state, _ := s.State(upload)
		for _, ref := range state.Missing {
			delete(wanted, ref.Sum)
		}
		if len(wanted) < before {
			wait.uploads = append(wait.uploads, upload)
		}
	}
	for _, sum := range missing {
		if wanted[sum] && !s.Has(key, sum) { // it may have arrived since missing was computed
			fromClient = append(fromClient, sum)
		}
	}
	return fromClient, wait
}

// forwardCached replicates an object that a host has just uploaded to the cache, on behalf of each
// job submission that is waiting for that upload.
func (k *Keeper) forwardCached(upload store.Key, sum bundle.Sum) {
	var forwarders []*forwarder
	k.mu.Lock()
	for _, l := range k.leases {
		if l.forwarder != nil && slices.Contains(l.hosts.uploads, upload) {
			forwarders = append(forwarders, l.forwarder)
		}
	}
	k.mu.Unlock()
	for _, f := range forwarders {
		f.add(sum)
	}
}

// awaitHosts waits briefly for hosts to upload their part of a job submission's files. pending is
// true if the hosts may still deliver, so that the client should poll again. If pending is false,
// the client must upload whatever is still missing.
func (k *Keeper) awaitHosts(ctx context.Context, key store.Key) (state store.State, pending bool) {
	s := k.store.Load()
	if s == nil {
		return state, false
	}
	ctx, cancel := context.WithTimeout(ctx, storeWait/2) // leaves time to wait for the quorum
	defer cancel()
	for {
		state, _ = s.State(key)
		if len(state.Missing) == 0 || !k.updateHostWait(key, state.Have) {
			return state, false
		}
		if clock.Sleep(ctx, hostPoll) != nil {
			return state, true
		}
	}
}

// updateHostWait records how many bytes of a submission are stored, and reports whether to keep
// waiting for hosts to send the rest. After a timeout it forgets the hosts' uploads, so that the
// next call to begin requests the objects from the client.
func (k *Keeper) updateHostWait(key store.Key, have int64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.leases[key]
	if !slices.ContainsFunc(l.hosts.uploads, func(upload store.Key) bool { return k.cacheUploads[upload] }) {
		return false
	}
	if have > l.hosts.have { // true on the first call, because have includes the manifest's size
		l.hosts.have = have
		l.hosts.deadline = time.Now().Add(hostTimeout)
		k.leases[key] = l
	}
	if time.Now().Before(l.hosts.deadline) {
		return true
	}
	for _, upload := range l.hosts.uploads {
		delete(k.cacheUploads, upload)
	}
	return false
}
