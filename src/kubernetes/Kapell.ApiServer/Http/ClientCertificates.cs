using System.Collections.Concurrent;
using System.Security.Cryptography.X509Certificates;
using Kapell.Client.Certificates;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Http;

/// <summary>Verifies client certificates, once per connection. An invalid certificate does not fail the TLS handshake.</summary>
internal sealed class ClientCertificates
{
    private const int NotedMax = 1000;
    private const string NoAuthority = "this server was started without a CA for such certificates";
    private static readonly TimeSpan NoteEvery = TimeSpan.FromMinutes(10);
    private readonly ClientCertificateCheck? _users;
    private readonly ClientCertificateCheck? _proxies;
    private readonly TimeProvider _time;
    private readonly ILogger _log;

    /// <summary>When each invalid certificate was last logged. Clients retry every second, so the log is rate-limited.</summary>
    private readonly ConcurrentDictionary<string, long> _noted = new(StringComparer.Ordinal);

    public ClientCertificates(ServerOptions options, TimeProvider time, ILogger log)
    {
        _users = CheckOf(options.ClientCaFile, time);
        _proxies = CheckOf(options.RequestHeaderClientCaFile, time);
        _time = time;
        _log = log;
    }

    /// <summary>True if a CA is configured, so that the handshake should request a client certificate.</summary>
    public bool Wanted => _users is not null || _proxies is not null;

    public CallerCertificate Judge(X509Certificate2 certificate, X509Chain? sent)
    {
        string? fault = _users is null ? NoAuthority : _users.ChainFaultOf(certificate, sent);
        string? proxyFault = _proxies is null ? NoAuthority : _proxies.ChainFaultOf(certificate, sent);
        if ((_users ?? _proxies)?.DateFaultOf(certificate) is { } untimely)
        {
            Note(certificate, untimely);
        }
        else if (fault is not null && proxyFault is not null)
        {
            Note(certificate, _users is null ? proxyFault : fault);
        }

        return new CallerCertificate(certificate, fault, proxyFault);
    }

    private static ClientCertificateCheck? CheckOf(string file, TimeProvider time)
    {
        if (file.Length == 0)
        {
            return null;
        }

        X509Certificate2Collection authorities = [];
        authorities.ImportFromPemFile(file);
        return new ClientCertificateCheck(authorities, time);
    }

    private void Note(X509Certificate2 certificate, string fault)
    {
        string print = certificate.Thumbprint;
        if (_noted.TryGetValue(print, out long last) && _time.GetElapsedTime(last) < NoteEvery)
        {
            return;
        }

        if (_noted.Count >= NotedMax)
        {
            _noted.Clear();
        }

        _noted[print] = _time.GetTimestamp();
        HttpLog.CertificateRefused(_log, fault);
    }
}
