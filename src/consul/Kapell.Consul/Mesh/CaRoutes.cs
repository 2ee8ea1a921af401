using System.Numerics;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Mesh;

/// <summary>The routes below <c>/v1/connect/ca</c>, and the one that signs leaves for agents. None shows the private key.</summary>
internal sealed class CaRoutes(ServerApi api, bool isEnabled, TimeProvider time)
{
    private const string Disabled = "Connect must be enabled in order to use this endpoint";

    private const int LeafHoursMax = 8760, RootHoursMax = 876_000;
    private const long SerialMask = (1L << 53) - 1; // A root's serial is shown as a JSON number, which is exact up to here.

    public void Add()
    {
        // The roots are public, as in Consul.
        api.AddRead("GET connect/ca/roots", (call, _) =>
            new Query(Keys.Authority, static view => view.Store.IndexOf(Keys.Authority), view => Roots(call, view.Store)));
        api.AddLookup("GET connect/ca/configuration", (_, _, view) => Configuration(view));
        api.Routes.Add("PUT connect/ca/configuration", (call, _, _) =>
            ConfigureAsync(call, state => CertificateAuthority.WithNewKey(call.Read(ParseChange), state)));
        api.Routes.Add("PUT connect/ca/rotate", (call, _, _) => ConfigureAsync(call, CertificateAuthority.Rotation));
        api.AddLookup("PUT kapell/sign/", SignLeaf);
    }

    private static JsonObject Show(CaRoot root, Authority authority, Row row)
    {
        using X509Certificate2 certificate = X509Certificate2.CreateFromPem(root.Certificate);
        BigInteger serial = new(certificate.SerialNumberBytes.Span, isUnsigned: true, isBigEndian: true);
        return new JsonObject
        {
            ["ID"] = root.ID,
            ["Name"] = "Consul CA Root Cert",
            ["SerialNumber"] = (long)(serial & SerialMask),
            ["SigningKeyID"] = CertificateSigner.Hex(CertificateSigner.KeyIdOf(certificate).SubjectKeyIdentifierBytes.Span),
            ["ExternalTrustDomain"] = authority.TrustDomain.Split('.')[0],
            ["NotBefore"] = certificate.NotBefore.ToUniversalTime(),
            ["NotAfter"] = certificate.NotAfter.ToUniversalTime(),
            ["RootCert"] = root.Certificate,
            ["IntermediateCerts"] = root.CrossSigned is { } crossSigned ? new JsonArray(crossSigned) : null,
            ["Active"] = root.RetireAt is null,
            ["PrivateKeyType"] = root.KeyType,
            ["PrivateKeyBits"] = root.KeyBits,
            ["CreateIndex"] = row.CreateIndex,
            ["ModifyIndex"] = row.ModifyIndex,
        };
    }

    private static CaChange ParseChange(Fields fields)
    {
        fields.Skip("CreateIndex", "ModifyIndex", "State");
        string provider = fields.Text("Provider");
        ConsulException.ThrowIf(provider != "consul", $"the CA provider {GoQuote.Of(provider)} is not supported; use consul", 400);
        Fields config = fields.Block("Config");
        config.Skip("RotationPeriod", "IntermediateCertTTL"); // Consul's defaults list both, and neither acts where the root signs leaves.
        CaChange change = new(
            config.OptionalText("PrivateKey"),
            config.OptionalText("RootCert"),
            config.OptionalText("PrivateKeyType"),
            config.Number("PrivateKeyBits") is not 0 and var bits ? bits : null,
            LifeOf(config, "LeafCertTTL", LeafHoursMax),
            LifeOf(config, "RootCertTTL", RootHoursMax),
            !fields.Switch("ForceWithoutCrossSigning"),
            config.Map("test_state"));
        ConsulException.ThrowIf(change is { PrivateKey: null, RootCert: not null }, "RootCert needs its PrivateKey", 400);
        return change;
    }

    private static string? LifeOf(Fields config, string name, int hoursMax)
    {
        if (config.OptionalText(name) is not { } text)
        {
            return null;
        }

        double hours = Fields.ParseDuration(text).TotalHours;
        ConsulException.ThrowIf(hours < 1 || hours > hoursMax, $"{name} must be between 1h and {hoursMax}h", 400);
        return text;
    }

    private static PublicKey PublicKeyOf(Call call)
    {
        try
        {
            return PublicKey.CreateFromSubjectPublicKeyInfo(call.Body, out _);
        }
        catch (CryptographicException e)
        {
            throw ConsulException.BadRequest($"the public key cannot be read: {e.Message}");
        }
    }

    private Authority AuthorityOf(State state)
    {
        ConsulException.ThrowIf(!isEnabled, Disabled);
        return CertificateAuthority.Of(state);
    }

    private Reply Roots(Call call, State state)
    {
        Authority authority = AuthorityOf(state);
        if (call.Switch("pem", "Invalid value for ?pem"))
        {
            string bundle = string.Concat(authority.Roots.Select(static root => root.Certificate));
            return Reply.OfText(200, bundle) with { ContentType = "application/pem-certificate-chain" };
        }

        return Reply.Of(new JsonObject
        {
            ["ActiveRootID"] = authority.Roots[^1].ID,
            ["TrustDomain"] = authority.TrustDomain,
            ["Roots"] = Json.Array(authority.Roots.Select(root => Show(root, authority, state[Keys.Authority]!))),
        });
    }

    private Reply Configuration(View view)
    {
        view.Rights.DemandRead(Resource.Operator);
        Authority authority = AuthorityOf(view.Store);
        Row row = view.Store[Keys.Authority]!;
        return Reply.Of(new JsonObject
        {
            ["Provider"] = "consul",
            ["Config"] = new JsonObject
            {
                ["LeafCertTTL"] = authority.LeafCertTTL,
                ["PrivateKey"] = "", // Sent back, this keeps the key.
                ["PrivateKeyBits"] = authority.Roots[^1].KeyBits,
                ["PrivateKeyType"] = authority.Roots[^1].KeyType,
                ["RootCertTTL"] = authority.RootCertTTL,
            },
            ["State"] = authority.State is null ? null : Json.Object(authority.State),
            ["CreateIndex"] = row.CreateIndex,
            ["ModifyIndex"] = row.ModifyIndex,
        });
    }

    private async ValueTask<Reply> ConfigureAsync(Call call, Func<State, CaChange> plan)
    {
        ConsulException.ThrowIf(!isEnabled, Disabled);
        if (api.Replica?.Term is null || !await api.IsReadableAsync(call) || api.ViewFor(call) is not { } view)
        {
            return Reply.Misdirected;
        }

        view.Rights.DemandWrite(Resource.Operator);
        CaChange change = plan(view.Store);
        return await api.WriteAsync(draft =>
        {
            CertificateAuthority.Configure(draft, change);
            return Reply.Empty;
        });
    }

    // The agent sends only a public key: every name in the certificate comes from the service that the rights were checked for.
    private Reply SignLeaf(Call call, string service, View view)
    {
        view.Rights.DemandWrite(Resource.Service, service);
        ConsulException.ThrowIf(!MeshInput.IsServiceName(service),
            "a service in the mesh needs a name of letters, digits, -, _ and .", 400);
        Authority authority = AuthorityOf(view.Store);
        CaRoot active = authority.Roots[^1];
        SpiffeId identity = new(authority.TrustDomain, api.Datacenter, service);
        TimeSpan life = GoDuration.Parse(authority.LeafCertTTL);
        using CertificateSigner signer = CertificateAuthority.SignerOf(view.Store);
        using X509Certificate2 root = X509Certificate2.CreateFromPem(active.Certificate);
        using X509Certificate2 leaf = signer.SignLeaf(root, identity, PublicKeyOf(call), time.GetUtcNow(), life);
        return Reply.Of(new JsonObject
        {
            ["SerialNumber"] = CertificateSigner.Hex(leaf.SerialNumberBytes.Span.TrimStart((byte)0)),
            ["CertPEM"] = leaf.ExportCertificatePem() + "\n" + active.CrossSigned,
            ["Service"] = service,
            ["ServiceURI"] = identity.ToString(),
            ["ValidAfter"] = leaf.NotBefore.ToUniversalTime(),
            ["ValidBefore"] = leaf.NotAfter.ToUniversalTime(),
        });
    }
}
