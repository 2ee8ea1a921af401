using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Mesh;

/// <summary>The body of <c>PUT connect/ca/configuration</c>. A null keeps the current value.</summary>
internal sealed record CaChange(
    string? PrivateKey, string? RootCert, string? KeyType, int? KeyBits, string? LeafCertTTL, string? RootCertTTL, bool CrossSigns,
    Dictionary<string, string>? State = null)
    : Confidential;

/// <summary>Creates, configures and rotates the mesh's CA in the state.</summary>
internal static class CertificateAuthority
{
    public static Authority Of(State state) =>
        state.Get<Authority>(Keys.Authority) ?? throw new ConsulException("the CA is not initialized: enable connect on every server");

    public static CertificateSigner SignerOf(State state) => new(Encoding.UTF8.GetString(state[Keys.SigningKey]!.Content.Span));

    public static void CreateIfMissing(Draft draft, TimeSpan leafLife, string? clusterId = null)
    {
        if (draft.State[Keys.Authority] is null)
        {
            Authority empty = new((clusterId ?? Uuid.New()) + ".consul", GoDuration.Format(leafLife), "87600h", [], draft.Now);
            Rotate(draft, empty, CertificateSigner.NewKey("ec", 256), certificate: null, crossSigns: false);
        }
    }

    /// <summary>Adds a new key to a change that asks for another kind of key. RSA takes seconds: call this outside a write.</summary>
    public static CaChange WithNewKey(CaChange change, State state)
    {
        CaRoot active = Of(state).Roots[^1];
        string type = change.KeyType ?? active.KeyType;
        bool isSameKind = type == active.KeyType && (change.KeyBits ?? active.KeyBits) == active.KeyBits;
        if (change.PrivateKey is not null || isSameKind)
        {
            return change;
        }

        int defaultBits = type == "rsa" ? 2048 : 256;
        return change with { PrivateKey = CertificateSigner.NewKey(type, change.KeyBits ?? defaultBits) };
    }

    /// <summary>Returns the change that rotates the root to a new key of the same kind.</summary>
    public static CaChange Rotation(State state)
    {
        CaRoot active = Of(state).Roots[^1];
        return new CaChange(CertificateSigner.NewKey(active.KeyType, active.KeyBits), null, null, null, null, null, CrossSigns: true);
    }

    /// <summary>Stores the settings. Another key or root certificate rotates the root.</summary>
    public static void Configure(Draft draft, CaChange change)
    {
        Authority old = Of(draft.State);
        DateTimeOffset leavesExpire = draft.Now + GoDuration.Parse(old.LeafCertTTL);
        Authority next = old with
        {
            LeafCertTTL = change.LeafCertTTL ?? old.LeafCertTTL,
            RootCertTTL = change.RootCertTTL ?? old.RootCertTTL,
            State = change.State ?? old.State,
            LeavesExpire = leavesExpire > old.LeavesExpire ? leavesExpire : old.LeavesExpire,
        };
        draft.PutRecord(Keys.Authority, next);
        try
        {
            if (change.PrivateKey is { } key && !IsActive(old.Roots[^1], key, change.RootCert))
            {
                Rotate(draft, next, key, change.RootCert, change.CrossSigns);
            }
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw ConsulException.BadRequest($"PrivateKey must be an unencrypted private key, and RootCert a certificate: {e.Message}");
        }
    }

    private static bool IsActive(CaRoot active, string key, string? certificate)
    {
        using CertificateSigner signer = new(key);
        using X509Certificate2 root = X509Certificate2.CreateFromPem(certificate ?? active.Certificate);
        return signer.Owns(root) && IdOf(root) == active.ID;
    }

    public static string IdOf(X509Certificate2 root) => CertificateSigner.Hex(root.GetCertHash());

    private static void Rotate(Draft draft, Authority authority, string key, string? certificate, bool crossSigns)
    {
        using CertificateSigner signer = new(key);
        CertificateSigner.CheckKeyKind(signer.KeyType, signer.KeyBits);
        using X509Certificate2 root = certificate is null
            ? signer.SignRoot(authority.TrustDomain, draft.Now, GoDuration.Parse(authority.RootCertTTL))
            : X509Certificate2.CreateFromPem(certificate);
        if (certificate is not null)
        {
            CheckImported(root, signer, authority.TrustDomain, draft.Now);
        }

        string? crossSigned = crossSigns ? CrossSign(draft, authority, root) : null;
        CaRoot active = new(IdOf(root), root.ExportCertificatePem() + "\n", signer.KeyType, signer.KeyBits, crossSigned, RetireAt: null);
        IEnumerable<CaRoot> former = authority.Roots.Where(one => one.ID != active.ID)
            .Select(one => one with { RetireAt = one.RetireAt ?? authority.LeavesExpire });
        draft.PutRecord(Keys.Authority, authority with { Roots = [.. former, active] });
        draft.Put(Keys.SigningKey, Encoding.UTF8.GetBytes(key));
    }

    // A root whose leaves do not verify would stop the whole mesh, so one leaf is tried first.
    private static void CheckImported(X509Certificate2 root, CertificateSigner signer, string trustDomain, DateTimeOffset now)
    {
        ConsulException.ThrowIf(!signer.Owns(root), "RootCert does not belong to PrivateKey", 400);
        ConsulException.ThrowIf(root.NotAfter <= now, "RootCert has expired", 400);
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        SpiffeId identity = new(trustDomain, "trial", "trial");
        using X509Certificate2 leaf = signer.SignLeaf(root, identity, new PublicKey(key), now, TimeSpan.FromHours(1));
        X509ChainStatusFlags faults = new TrustAnchors([root]).Verify(leaf, null, TrustAnchors.ClientUsage, now.UtcDateTime);
        ConsulException.ThrowIf(faults != X509ChainStatusFlags.NoError, $"RootCert cannot sign the mesh's certificates: {faults}", 400);
    }

    private static string CrossSign(Draft draft, Authority authority, X509Certificate2 next)
    {
        using CertificateSigner signer = SignerOf(draft.State);
        using X509Certificate2 root = X509Certificate2.CreateFromPem(authority.Roots[^1].Certificate);
        using X509Certificate2 signed = signer.CrossSign(root, next, authority.TrustDomain, draft.Now);
        return signed.ExportCertificatePem() + "\n";
    }
}
