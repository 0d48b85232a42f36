package packet

// lossWarning returns the warnings about packets that the device has dropped since it was opened.
func (d *device) lossWarning() string {
	return d.sendWarning()
}

// sendWarning returns the first warning of a transmit queue, or "".
func (d *device) sendWarning() string {
	for _, q := range d.queues {
		if warning := q.tx.Warning(); warning != "" {
			return warning
		}
	}
	return ""
}
