package dnsserver

import (
	"slices"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/dnssec"
	"github.com/gossip/gossip/dnsserver/zone"
)

// signedZone answers queries for one signed zone (DNSSEC).
type signedZone struct {
	*responder
	qc     queryContext
	zone   *zone.Zone
	signer *dnssec.Signer
}

// signedZone returns nil for a zone that is not signed.
func (r *responder) signedZone(z *zone.Zone, qc queryContext) *signedZone {
	if !qc.keys.dnssec.Signs(z.Origin()) {
		return nil
	}
	return &signedZone{responder: r, qc: qc, zone: z, signer: qc.keys.dnssec}
}

// answer fills in the reply. Clients that set the DO bit get signatures.
func (s *signedZone) answer(result zone.Result, rep *reply) {
	wantsSignatures := rep.req.edns.do && rep.authoritative
	if wantsSignatures {
		rep.size += s.signer.Size(s.zone.Origin()) // reserved for the signatures of the answer
		rep.compact = rep.req.edns.compactOK       // RFC 9824 section 5.1
	}
	if !s.answerDNSSECType(rep, result.Outcome) {
		s.addResult(result, rep)
	}
	if wantsSignatures && (rep.rcode == dns.RcodeSuccess || rep.rcode == dns.RcodeNameError) {
		s.sign(rep, result.Outcome)
	}
}

// answerDNSSECType answers queries for the types that exist only in signed zones: keys at the apex,
// NSEC and RRSIG at every name. It returns false for other types and if there are no records.
func (s *signedZone) answerDNSSECType(rep *reply, outcome zone.Outcome) bool {
	qtype := rep.req.question.Qtype
	isProofType := qtype == dns.TypeNSEC || qtype == dns.TypeRRSIG
	switch {
	case outcome == zone.NoData, outcome == zone.Down, outcome == zone.Dynamic:
		// The name exists, and the zone stores no records of this type for it.
	case outcome == zone.NXDomain && !s.settings.NXDomain && isProofType:
		// Compact denial (RFC 9824) treats a missing name as one that has only NSEC and RRSIG records.
		// So a query for these types needs an answer (RFC 4035 section 3.1.3.1).
	default:
		return false
	}

	switch qtype {
	case dns.TypeNSEC:
		nsec, err := s.nsecRecord(rep, outcome)
		if err != nil {
			return false
		}
		rep.answer = []dns.RR{nsec}
	case dns.TypeRRSIG:
		if err := s.answerRRSIG(rep, outcome); err != nil {
			return false
		}
	default:
		if !s.isApex(rep) {
			return false
		}
		rep.answer = s.signer.Apex(s.zone.Origin(), qtype)
	}

	for _, rr := range rep.answer {
		rr.Header().Name = rep.req.question.Name
	}
	return len(rep.answer) > 0
}

// answerRRSIG answers a query for the signatures of a name. The signatures of one record set are
// enough, as for ANY (RFC 8482).
func (s *signedZone) answerRRSIG(rep *reply, outcome zone.Outcome) error {
	// Put any set of the name into the answer, or its NSEC record if it has none.
	if result := lookup(s.zone, rep.req.wireName, dns.TypeANY); result.Outcome == zone.Success {
		s.addAnswer(rep, result.Answer)
	} else if nsec, err := s.nsecRecord(rep, outcome); err == nil {
		rep.answer = []dns.RR{nsec}
	}

	// Replace the set by its signatures.
	sigs, err := s.signer.Sign(s.qc.now, s.zone.Origin(), rep.answer)
	rep.answer = sigs
	rep.additional = nil
	return err
}

// isApex reports whether the question is for the zone's origin.
func (s *signedZone) isApex(rep *reply) bool {
	return len(rep.req.question.Name) == len(s.zone.Origin())
}

// sign adds the signatures and proofs that validation needs.
func (s *signedZone) sign(rep *reply, outcome zone.Outcome) {
	var err error
	switch {
	case rep.truncated:
		rep.clearRecords() // a partial record set cannot be validated
	case len(rep.answer) > 0:
		err = s.signAnswer(rep)
	default:
		err = s.denyExistence(rep, outcome)
	}
	if err != nil {
		s.stats.errors.Add(1)
		rep.clearRecords()
		rep.fail(dns.RcodeServerFailure, dns.ExtendedErrorCodeOther, "the answer cannot be signed")
	}
}

// maxSignedAdditional limits the address record sets in the additional section. Validating
// resolvers check all of them and limit the work per query: Unbound fails for a service of 72
// members with all addresses.
const maxSignedAdditional = 16

// signAnswer adds signatures to the answer section and to the additional section.
func (s *signedZone) signAnswer(rep *reply) error {
	if rep.req.question.Qtype == dns.TypeRRSIG {
		return nil // the answer consists of signatures
	}

	sigs, err := s.signer.Sign(s.qc.now, s.zone.Origin(), rep.answer)
	if err != nil {
		return err
	}
	rep.answer = append(rep.answer, sigs...)
	return s.signAdditional(rep)
}

// signAdditional inserts signatures after each record set of the additional section. It cuts the
// section off after maxSignedAdditional sets, or at the first set whose signature does not fit, as
// RFC 4035 section 3.1.1 allows.
func (s *signedZone) signAdditional(rep *reply) error {
	start := 0
	for sets := 0; start < len(rep.additional); sets++ {
		// The next set is rep.additional[start:end].
		end := start + 1
		for end < len(rep.additional) && sameSet(rep.additional[start], rep.additional[end]) {
			end++
		}

		owner := rep.additional[start].Header().Name
		size := s.signer.Size(s.zone.Origin()) + wireLen(owner)
		if sets == maxSignedAdditional || rep.size+size > rep.limit {
			rep.additional = rep.additional[:start]
			break
		}

		sigs, err := s.signer.Sign(s.qc.now, s.zone.Origin(), rep.additional[start:end])
		if err != nil {
			return err
		}
		rep.size += size
		rep.additional = slices.Insert(rep.additional, end, sigs...)
		start = end + len(sigs)
	}
	return nil
}

func sameSet(a, b dns.RR) bool {
	return a.Header().Rrtype == b.Header().Rrtype && a.Header().Name == b.Header().Name
}

// denyExistence adds the signed proof that the name or type does not exist. With Config.NXDomain, a
// missing name gets the classic proof if possible. Otherwise the proof is a compact denial, in which
// a missing name gets NOERROR like a name without records, unless the client has set the EDNS flag
// "Compact Answers OK" (RFC 9824 section 5.1).
func (s *signedZone) denyExistence(rep *reply, outcome zone.Outcome) error {
	// Each record so far is a set of its own: SOA, and TXT for a name that is down.
	var signed []dns.RR
	for _, rr := range rep.authority {
		sigs, err := s.signer.Sign(s.qc.now, s.zone.Origin(), []dns.RR{rr})
		if err != nil {
			return err
		}
		signed = append(signed, rr)
		signed = append(signed, sigs...)
	}
	rep.authority = signed

	if outcome == zone.NXDomain && s.settings.NXDomain {
		if proof := s.proveNXDomain(rep); proof != nil {
			rep.authority = append(rep.authority, proof...)
			return nil
		}
	}

	// Compact denial: one NSEC record at the name itself lists the types that it has.
	nsec, err := s.nsecRecord(rep, outcome)
	if err != nil {
		return err
	}
	sign := s.signer.Sign
	if outcome == zone.NXDomain {
		sign = s.signer.SignOnce // clients choose the name, so caching is useless
		if !rep.req.edns.compactOK {
			rep.rcode = dns.RcodeSuccess
		}
	}
	proof, err := sign(s.qc.now, s.zone.Origin(), []dns.RR{nsec})
	if err != nil {
		return err
	}
	rep.authority = slices.Concat(rep.authority, []dns.RR{nsec}, proof)
	return nil
}

// proveNXDomain returns the proof that neither the name nor a matching wildcard exists (RFC 4035
// section 3.1.3.2). It returns nil if the name allows only compact denial.
func (s *signedZone) proveNXDomain(rep *reply) []dns.RR {
	// Remove labels from the left until a name exists: the closest encloser. The last name that did
	// not exist, one label longer, is the "next closer" name.
	name := rep.req.wireName
	encloser := name[1+int(name[0]):]
	for s.zone.Lookup(encloser, zone.TypeSOA).Outcome == zone.NXDomain {
		name = encloser
		encloser = encloser[1+int(encloser[0]):]
	}
	nextCloser, _, err := dns.UnpackDomainName(name, 0)
	if err != nil {
		return nil
	}
	parent, _, err := dns.UnpackDomainName(encloser, 0)
	if err != nil {
		return nil
	}

	var proof []dns.RR
	for _, denied := range []string{nextCloser, "*." + parent} {
		nsec, err := dnssec.CoveringNSEC(denied, s.zone.SOA().TTL)
		if err != nil {
			return nil
		}
		sigs, err := s.signer.SignOnce(s.qc.now, s.zone.Origin(), []dns.RR{nsec})
		if err != nil {
			return nil
		}
		proof = append(proof, nsec)
		proof = append(proof, sigs...)
		if nextCloser == "*."+parent {
			break // both names are the same, so one proof is enough
		}
	}
	return proof
}

// nsecRecord returns the NSEC record of the name in the question.
func (s *signedZone) nsecRecord(rep *reply, outcome zone.Outcome) (*dns.NSEC, error) {
	types := dnssec.NXNameTypes()
	if outcome != zone.NXDomain {
		types = s.existingTypes(rep)
	}
	ttl := s.zone.SOA().TTL
	if outcome == zone.Down {
		ttl = 0 // that of the SOA record in this answer: RFC 9077
	}
	return dnssec.CompactNSEC(rep.req.question.Name, types, ttl)
}

// existingTypes lists the types at the name in the question, without the type that was asked for.
func (s *signedZone) existingTypes(rep *reply) []uint16 {
	var types []uint16
	for _, t := range zone.Types {
		outcome := s.zone.Lookup(rep.req.wireName, t).Outcome
		isStatus := outcome == zone.Dynamic && t == zone.TypeTXT && s.settings.Status != nil
		if outcome == zone.Success || isStatus {
			types = append(types, uint16(t))
		}
	}
	if s.isApex(rep) {
		types = append(types, dnssec.ApexTypes()...)
	}
	return slices.DeleteFunc(types, func(t uint16) bool { return t == rep.req.question.Qtype })
}
