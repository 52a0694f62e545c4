package lease

// CountedBytes returns the bytes of all appends minus the bytes of all removals and timed
// leases. Only the difference between two results has a meaning.
func (d *Dispatcher) CountedBytes() int64 {
	return d.set.bytes - d.set.clamped - d.set.timedLeases.bytes
}

// CorrectBytes corrects ReadyBytes: when CountedBytes returned counted, the bodies of the records
// that Set.EachReady listed had the measured size.
func (d *Dispatcher) CorrectBytes(counted, measured int64) {
	d.corrected, d.correction = true, measured-counted
}

// untimedBytes returns the body size of the unsettled records that have no timed lease.
func (d *Dispatcher) untimedBytes() int64 {
	if d.corrected {
		return d.CountedBytes() + d.correction
	}
	return d.set.bytes - d.set.timedLeases.bytes
}
