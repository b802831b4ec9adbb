package hostname

import (
	"bytes"
	"context"
	"crypto/x509"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
)

// AddCertificate adds a certificate for HTTPS, or replaces the one with the same name.
func (s *Service) AddCertificate(
	ctx context.Context, req *hostnamepb.AddCertificateRequest,
) (*hostnamepb.AddCertificateResponse, error) {
	pair, key, err := readPair(req.GetChain(), req.GetKey())
	if err != nil {
		return nil, err
	}
	row, err := s.newRow(pair.Leaf, onlyCertificates(req.GetChain()))
	if err != nil {
		return nil, err
	}
	row.SealedKey, err = s.cfg.Sealer.Seal(key, state.CertificateAAD(row.GetName()), call.From(ctx).RequestID)
	if err != nil {
		return nil, err
	}
	command := &commandpb.Command_CertificatePut{CertificatePut: &commandpb.CertificatePut{Certificate: row}}
	_, err = s.cfg.State.Write(ctx, command)
	if err != nil {
		return nil, err
	}
	warnings := chainWarnings(pair, nil, s.cfg.Now())
	if bytes.Count(req.GetChain(), []byte("-----BEGIN CERTIFICATE-----")) > len(pair.Certificate) {
		warnings = append(warnings, "a certificate of the file is cut off or damaged, and was left out")
	}
	return &hostnamepb.AddCertificateResponse{Certificate: withoutKey(row), Warnings: warnings}, nil
}

// newRow checks a certificate, and returns its row without the key.
func (s *Service) newRow(leaf *x509.Certificate, chain []byte) (*hostnamepb.Certificate, error) {
	if len(leaf.DNSNames) == 0 {
		return nil, errs.New(errs.Invalid,
			"the certificate is for no domain: it needs DNS names (subject alternative names)")
	}
	if now := s.cfg.Now(); now.After(leaf.NotAfter) {
		return nil, errs.New(errs.Invalid,
			"the certificate for %s has expired on %s", leaf.DNSNames[0], leaf.NotAfter.Format("2006-01-02"))
	}
	row := &hostnamepb.Certificate{Chain: chain, NotAfter: timestamppb.New(leaf.NotAfter)}
	for _, name := range leaf.DNSNames {
		row.Names = append(row.Names, strings.ToLower(name))
	}
	row.Name = row.GetNames()[0]
	return row, nil
}

// DeleteCertificate removes a certificate.
func (s *Service) DeleteCertificate(
	ctx context.Context, req *hostnamepb.DeleteCertificateRequest,
) (*hostnamepb.DeleteCertificateResponse, error) {
	command := &commandpb.Command_CertificateDelete{
		CertificateDelete: &commandpb.CertificateDelete{Name: req.GetName()},
	}
	_, err := s.cfg.State.Write(ctx, command)
	if err != nil {
		return nil, err
	}
	return &hostnamepb.DeleteCertificateResponse{}, nil
}

// ListCertificates returns all certificates, without their keys.
func (s *Service) ListCertificates(
	ctx context.Context, req *hostnamepb.ListCertificatesRequest,
) (*hostnamepb.ListCertificatesResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	answer := &hostnamepb.ListCertificatesResponse{}
	answer.Certificates, answer.NextPageToken, err = call.Page(req, tx.Certificates(), withoutKey)
	return answer, err
}

func withoutKey(row *hostnamepb.Certificate) *hostnamepb.Certificate {
	row = proto.CloneOf(row)
	row.SealedKey = nil
	row.Chain = onlyCertificates(row.GetChain()) // Release 0.1 also stored a key that was in the same file.
	return row
}
