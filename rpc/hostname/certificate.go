package hostname

import (
	"context"
	"crypto/tls"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/rpc/call"
	"waypoint/state"
)

// AddCertificate adds a certificate for HTTPS, or replaces the one with the same name.
func (s *Service) AddCertificate(ctx context.Context, req *hostnamepb.AddCertificateRequest) (*hostnamepb.AddCertificateResponse, error) {
	row, err := s.readCertificate(req)
	if err != nil {
		return nil, err
	}
	row.SealedKey, err = s.cfg.Sealer.Seal(req.GetKey(), state.CertificateAAD(row.GetName()), call.From(ctx).RequestID)
	if err != nil {
		return nil, err
	}
	_, err = s.cfg.State.Write(ctx, &commandpb.Command_CertificatePut{CertificatePut: &commandpb.CertificatePut{Certificate: row}})
	if err != nil {
		return nil, err
	}
	return &hostnamepb.AddCertificateResponse{Certificate: withoutKey(row)}, nil
}

// readCertificate checks the certificate and its key, and returns its row without the key.
func (s *Service) readCertificate(req *hostnamepb.AddCertificateRequest) (*hostnamepb.Certificate, error) {
	pair, err := tls.X509KeyPair(req.GetChain(), req.GetKey())
	if err != nil {
		return nil, errs.New(errs.Invalid, "cannot use this certificate and key: %s", strings.TrimPrefix(err.Error(), "tls: "))
	}
	leaf := pair.Leaf
	if len(leaf.DNSNames) == 0 {
		return nil, errs.New(errs.Invalid, "the certificate is for no domain: it needs DNS names (subject alternative names)")
	}
	if now := s.cfg.Now(); now.After(leaf.NotAfter) {
		return nil, errs.New(errs.Invalid, "the certificate for %s has expired on %s", leaf.DNSNames[0], leaf.NotAfter.Format("2006-01-02"))
	}
	row := &hostnamepb.Certificate{Chain: req.GetChain(), NotAfter: timestamppb.New(leaf.NotAfter)}
	for _, name := range leaf.DNSNames {
		row.Names = append(row.Names, strings.ToLower(name))
	}
	row.Name = row.GetNames()[0]
	return row, nil
}

// DeleteCertificate removes a certificate.
func (s *Service) DeleteCertificate(ctx context.Context, req *hostnamepb.DeleteCertificateRequest) (*hostnamepb.DeleteCertificateResponse, error) {
	_, err := s.cfg.State.Write(ctx, &commandpb.Command_CertificateDelete{CertificateDelete: &commandpb.CertificateDelete{Name: req.GetName()}})
	if err != nil {
		return nil, err
	}
	return &hostnamepb.DeleteCertificateResponse{}, nil
}

// ListCertificates returns all certificates, without their keys.
func (s *Service) ListCertificates(ctx context.Context, req *hostnamepb.ListCertificatesRequest) (*hostnamepb.ListCertificatesResponse, error) {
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
	return row
}
