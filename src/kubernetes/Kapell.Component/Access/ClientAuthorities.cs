using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Certificates;
using Kapell.Machinery;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace Kapell.Component.Access;

/// <summary>
/// The CAs for client and front-proxy certificates that a component's port trusts: those from its flags, otherwise those that the API
/// server publishes.
/// </summary>
internal sealed class ClientAuthorities
{
    private static readonly ObjectKey Published = new("kube-system", "extension-apiserver-authentication");
    private static readonly TimeSpan LookupPeriod = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(5);
    private readonly Trust _given;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private volatile Trust _current;

    /// <exception cref="FlagException">A CA file is unreadable or holds no certificate.</exception>
    public ClientAuthorities(string clientCaFile, DelegationOptions options, TimeProvider time, ILogger log)
    {
        (_time, _log) = (time, log);
        _current = _given = new Trust(FromFile("--client-ca-file", clientCaFile),
            FromFile("--requestheader-client-ca-file", options.FrontProxyCaFile), options.FrontProxy);
    }

    /// <summary>True if the flags name both CAs, so that no lookup is needed.</summary>
    public bool AreAllGiven => _given is { Users: not null, Proxies: not null };

    /// <summary>Requests a client certificate, verifies it once during the handshake, and stores the result with the connection.</summary>
    public void Ask(ConnectionContext connection, SslServerAuthenticationOptions handshake)
    {
        Trust trust = _current;
        if ((trust.Users ?? trust.Proxies) is not { } any)
        {
            return;
        }

        ClientHandshake.Ask(handshake, (shown, chain) =>
        {
            bool isUser = trust.Users is { } users && users.ChainFaultOf(shown, chain) is null;
            bool isProxy = trust.Proxies is { } proxies && proxies.ChainFaultOf(shown, chain) is null;
            connection.Features.Set(new Verdict(shown, isUser, isProxy ? trust.Headers : null, any));
            if ((isUser || isProxy ? any.DateFaultOf(shown) : any.FaultOf(shown, chain)) is { } fault)
            {
                Log.CertificateRefused(_log, fault);
            }
        });
    }

    /// <summary>Returns the user from the client certificate, or from a trusted front proxy's headers; null if absent.</summary>
    public static ClientIdentity? IdentityOf(HttpContext context) =>
        context.Features.Get<Verdict>() is not { } verdict || verdict.Dates.DateFaultOf(verdict.Certificate) is not null ? null
        : verdict.Proxy?.IdentityOf(verdict.Certificate, context.Request.Headers)
            ?? (verdict.IsUser ? ClientIdentity.Of(verdict.Certificate) : null);

    /// <summary>Polls the ConfigMap extension-apiserver-authentication for the published CAs until canceled.</summary>
    public async Task LookUpAsync(KubeClient client, CancellationToken stopping)
    {
        string failure = "";
        while (true)
        {
            try
            {
                Take((await client.GetAsync(Resources.ConfigMaps, Published, stopping)).Root.Get("data"));
                failure = "";
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                if (failure != e.Message)
                {
                    Log.LookupFailed(_log, e.Message);
                }

                failure = e.Message;
            }

            await _time.DelayAsync(failure.Length == 0 ? LookupPeriod : RetryPause, stopping);
        }
    }

    private void Take(JsonElement data)
    {
        IReadOnlyList<string> List(string key) => data.Text("requestheader-" + key) is { Length: > 0 } text
            && JsonNode.Parse(text) is JsonArray items ? [.. items.Select(static i => i?.ToString() ?? "")] : [];
        _current = new Trust(
            _given.Users ?? FromPem(data.Text("client-ca-file")), _given.Proxies ?? FromPem(data.Text("requestheader-client-ca-file")),
            _given.Proxies is not null ? _given.Headers : new FrontProxy(
                List("allowed-names"), List("username-headers"), List("uid-headers"), List("group-headers"), List("extra-headers-prefix")));
    }

    private ClientCertificateCheck? FromFile(string flag, string file)
    {
        try
        {
            return file.Length == 0 ? null
                : FromPem(File.ReadAllText(file)) ?? throw new FlagException($"{flag}: {file} holds no certificate; name a PEM file");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException)
        {
            throw new FlagException($"{flag}: {e.Message.TrimEnd('.')}; name a readable PEM file");
        }
    }

    private ClientCertificateCheck? FromPem(string pem)
    {
        X509Certificate2Collection authorities = [];
        authorities.ImportFromPem(pem);
        return authorities.Count == 0 ? null : new ClientCertificateCheck(authorities, _time);
    }

    private sealed record Trust(ClientCertificateCheck? Users, ClientCertificateCheck? Proxies, FrontProxy Headers);

    /// <param name="Proxy">Null unless the certificate is a front proxy's.</param>
    private sealed record Verdict(X509Certificate2 Certificate, bool IsUser, FrontProxy? Proxy, ClientCertificateCheck Dates);
}
