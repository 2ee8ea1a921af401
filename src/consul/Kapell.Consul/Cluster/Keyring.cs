using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Consul.Settings;
using Kapell.Storage;

namespace Kapell.Consul.Cluster;

/// <summary>A key that agents share, with the key pair for TLS and the proof that every agent derives from it.</summary>
internal sealed class SharedKey
{
    public SharedKey(byte[] key, DateTimeOffset now)
    {
        byte[] Derive(string purpose) =>
            HKDF.DeriveKey(HashAlgorithmName.SHA256, key, 32, info: Encoding.ASCII.GetBytes("kapell consul " + purpose));
        using ECDsa pair = ECDsa.Create(new ECParameters { Curve = ECCurve.NamedCurves.nistP256, D = Derive("tls") });
        CertificateRequest request = new("CN=Kapell agent", pair, HashAlgorithmName.SHA256);
        X509Certificate2 certificate = TlsCertificate.Prepare(request.CreateSelfSigned(now.AddDays(-1), now.AddYears(10)));
        Certificate = SslStreamCertificateContext.Create(certificate, null, offline: true);
        Proof = Convert.ToHexStringLower(Derive("proof"));
        Text = Convert.ToBase64String(key);
    }

    public string Text { get; }

    public SslStreamCertificateContext Certificate { get; }

    /// <summary>What a caller sends, inside TLS, to show that it has the key.</summary>
    public string Proof { get; }
}

/// <summary>
/// An agent's keys. It uses the first, and accepts all. Once they have been changed, <c>serf/local.keyring</c> has them in Consul's form,
/// and counts in place of <c>encrypt</c>. Thread-safe.
/// </summary>
internal sealed class Keyring
{
    private const int KeysMax = 16;
    private readonly Lock _lock = new(); // guards writes
    private readonly string? _path;
    private readonly TimeProvider _time;
    private volatile SharedKey[] _keys;

    /// <exception cref="InvalidDataException">The file is damaged.</exception>
    public Keyring(string folder, SecuritySettings settings, TimeProvider time)
    {
        _path = settings.SavesKeyring ? Path.Combine(folder, "serf", "local.keyring") : null;
        _time = time;
        try
        {
            string[] configured = settings.Key is null ? [] : [settings.Key];
            string[] saved = File.Exists(_path) ? Messages.Read<string[]>(File.ReadAllBytes(_path)) : [];
            _keys = Array.ConvertAll(saved.Length > 0 ? saved : configured, Parse);
        }
        catch (ConsulException)
        {
            throw new InvalidDataException($"{_path} is damaged; remove it, and set encrypt to the key in use");
        }
    }

    /// <summary>Empty without encryption.</summary>
    public SharedKey[] Keys => _keys;

    /// <param name="method">POST installs a key, PUT uses it, and DELETE removes it.</param>
    /// <exception cref="ConsulException">The change is not allowed, or cannot be saved.</exception>
    public void Change(string method, string text)
    {
        SharedKey key = Parse(text);
        lock (_lock)
        {
            SharedKey[] others = [.. _keys.Where(k => k.Text != key.Text)];
            bool isInstalled = others.Length < _keys.Length;
            SharedKey[] next = method switch
            {
                _ when _keys.Length == 0 => throw new ConsulException("No keyring to modify (encryption not enabled)"),
                "POST" when isInstalled => _keys,
                "POST" when _keys.Length < KeysMax => [.. _keys, key],
                "POST" => throw new ConsulException($"a keyring holds at most {KeysMax} keys"),
                "PUT" when isInstalled => [key, .. others],
                "PUT" => throw new ConsulException("Requested key is not in the keyring"),
                "DELETE" when _keys[0].Text != key.Text => others,
                "DELETE" => throw new ConsulException("Removing the primary key is not allowed"),
                _ => throw new ConsulException($"method {method} not allowed", 405),
            };
            Base.Check.That(next.Length > 0);
            Save(next);
            _keys = next;
        }
    }

    private SharedKey Parse(string text) => SecuritySettings.IsKey(text)
        ? new SharedKey(GoBase64.Decode(text), _time.GetUtcNow())
        : throw new ConsulException("key size must be 16, 24 or 32 bytes");

    private void Save(SharedKey[] keys)
    {
        if (_path is null)
        {
            return;
        }

        try
        {
            DurableFile.SyncName(Directory.CreateDirectory(Path.GetDirectoryName(_path)!).FullName);
            DurableFile.Write(_path, Messages.ToReply(Array.ConvertAll(keys, static key => key.Text)).Body);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new ConsulException($"the keyring cannot be saved: {e.Message}");
        }
    }
}
