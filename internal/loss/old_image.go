package loss

import "edged/internal/finding"

// oldImage is the Kind of the entry of OldImage. It has no metric.
const oldImage Kind = "old_image"

// ReportOldImage records that a client has read records of a topic that the topic's only replica lacks. Nobody can
// count those records, so they are no Loss. The status names the first such topic until End or the next start, and an
// event stays. ReportOldImage does not block. It does nothing if the ledger is nil.
func (l *Ledger) ReportOldImage(topic string) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.oldImageTopic == "" {
		l.oldImageTopic = topic
		l.cfg.Event(oldImageText(topic))
	}
}

func oldImageText(topic string) string {
	return "a Kafka client has read records of topic " + topic + " that this node lacks; " +
		"if the node was started from an old image of its card, the records since that image are lost"
}

func (l *Ledger) oldImageFindings() []finding.Finding {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.oldImageTopic == "" {
		return nil
	}
	const do = "if a backup has the records, run: edgectl put-back DIR; to dismiss this, run: edgectl losses --clear"
	return []finding.Finding{finding.Failed(finding.OldImage, oldImageText(l.oldImageTopic), do)}
}

// OldImage returns the entry of ReportOldImage for a listing, if there is one. The entry has no count.
func (l *Ledger) OldImage() []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.oldImageTopic == "" {
		return nil
	}
	return []Entry{{Loss: Loss{Kind: oldImage, Topic: l.oldImageTopic, Cause: oldImageText(l.oldImageTopic)}}}
}
