using System.Collections.Concurrent;
using System.Security.Cryptography;
using Google.Protobuf;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage.Encryption.Kms;
using Kapell.Client;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Storage.Encryption;

/// <summary>
/// KMS v2 envelope encryption. The plugin encrypts one seed, which is stored with each value; each value's key is derived from that seed. A
/// new seed is generated when the plugin's key ID changes.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/storage/value/encrypt/envelope/kmsv2</remarks>
internal sealed class KmsProvider(KmsSettings settings, TimeProvider time, ILogger log) : IEncryptionProvider
{
    private const int SeedBytes = 32;
    private const int InfoBytes = 32;
    private const int FieldBytesMax = 1024;
    private const int SeedsMax = 10_000;

    // The maximum number of attempts to decrypt a seed that a healthy plugin refuses.
    private const int TriesMax = 3;

    // Upstream's intervals for polling the plugin's status, and how long a seed may encrypt without a successful poll.
    private static readonly TimeSpan Period = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan PeriodWhenIll = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan GoodFor = TimeSpan.FromMinutes(3);

    // The minimum interval between status calls, because many requests may trigger a refresh at once.
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    private readonly KmsClient _client = new(settings, time);
    private readonly ConcurrentDictionary<string, byte[]> _seeds = new(StringComparer.Ordinal);
    private readonly SemaphoreSlim _turn = new(1);
    private long? _askedAt; // under _turn
    private volatile State? _state;
    private volatile string? _fault = "its status has not been checked yet";

    public string Prefix { get; } = $"k8s:enc:kms:v2:{settings.Name}:";

    public string Name => settings.Name;

    /// <summary>The error of the last status check; null if the plugin is healthy.</summary>
    public string? Fault => _fault;

    public byte[] Close(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key)
    {
        State state = _state is { } now && time.GetElapsedTime(now.At) < GoodFor ? now : throw new CryptographicException(Trouble());
        byte[] info = RandomNumberGenerator.GetBytes(InfoBytes);
        EncryptedObject made = state.Source.Clone();
        made.EncryptedData = UnsafeByteOperations.UnsafeWrap((byte[])[.. info, .. KeyOf(state.Seed, info).Close(value, key)]);
        return made.ToByteArray();
    }

    public byte[] Open(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key)
    {
        EncryptedObject read = Read(value);
        if (!_seeds.TryGetValue(SourceOf(read), out byte[]? seed))
        {
            throw new CryptographicException(Trouble());
        }

        ReadOnlySpan<byte> data = read.EncryptedData.Span;
        return read.EncryptedDekSourceType == 0 ? new AesGcmProvider("", seed).Open(data, key)
            : data.Length > InfoBytes ? KeyOf(seed, data[..InfoBytes]).Open(data[InfoBytes..], key)
            : throw new CryptographicException("the stored data was shorter than the required size");
    }

    public bool IsStale(ReadOnlySpan<byte> value) => _state is { } state && Read(value) is var read
        && (read.KeyId != state.Source.KeyId || read.EncryptedDekSourceType != state.Source.EncryptedDekSourceType);

    public async ValueTask PrepareToCloseAsync(CancellationToken cancellation)
    {
        if (_state is not { } state || time.GetElapsedTime(state.At) >= GoodFor)
        {
            await RefreshAsync(cancellation);
        }
    }

    public async ValueTask PrepareToOpenAsync(ReadOnlyMemory<byte> value, bool isPatient, CancellationToken cancellation)
    {
        EncryptedObject read;
        try
        {
            read = Read(value.Span);
        }
        catch (CryptographicException)
        {
            // The value is corrupt; Open reports that error.
            return;
        }

        string source = SourceOf(read);
        for (int tries = 1; !_seeds.ContainsKey(source); tries++)
        {
            try
            {
                Keep(source, await _client.DecryptAsync(read, cancellation));
            }
            catch (KmsException e)
            {
                HttpLog.RemoteFailed(log, "an encrypted object cannot be read", e.Message);
                await RefreshAsync(cancellation);
                if (!isPatient || (_fault is null && tries >= TriesMax))
                {
                    return;
                }

                await time.DelayAsync(TimeSpan.FromSeconds(1), cancellation);
            }
        }
    }

    /// <summary>Polls the plugin's status until stopped.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            await RefreshAsync(stopping);
            await time.DelayAsync(_fault is null ? Period : PeriodWhenIll, stopping);
        }
    }

    private static AesGcmProvider KeyOf(byte[] seed, ReadOnlySpan<byte> info)
    {
        byte[] key = new byte[SeedBytes];
        HKDF.Expand(HashAlgorithmName.SHA256, seed, key, info);
        return new AesGcmProvider("", key);
    }

    private static EncryptedObject Read(ReadOnlySpan<byte> value)
    {
        try
        {
            return EncryptedObject.Parser.ParseFrom(value);
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new CryptographicException("it is damaged: " + e.Message);
        }
    }

    /// <summary>The cache key of a value's seed: a hash of the encrypted seed, its type, the key ID and the annotations.</summary>
    private static string SourceOf(EncryptedObject value)
    {
        EncryptedObject source = value.Clone();
        source.EncryptedData = ByteString.Empty;
        using IncrementalHash hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        hash.AppendData(source.EncryptedDekSource.Span);
        hash.AppendData(System.Text.Encoding.UTF8.GetBytes($" {source.EncryptedDekSourceType} {source.KeyId}"));
        foreach ((string name, ByteString text) in source.Annotations.OrderBy(static a => a.Key, StringComparer.Ordinal))
        {
            hash.AppendData(System.Text.Encoding.UTF8.GetBytes($" {name} {text.Length} "));
            hash.AppendData(text.Span);
        }

        return Convert.ToHexString(hash.GetHashAndReset());
    }

    private string Trouble() =>
        $"the KMS provider {settings.Name} has not provided the encryption key{(_fault is { } fault ? ": " + fault : "")}";

    private void Keep(string source, byte[] seed)
    {
        if (_seeds.Count >= SeedsMax)
        {
            _seeds.Clear();
        }

        _seeds[source] = seed;
    }

    /// <summary>Checks the plugin's status, updates <see cref="Fault"/>, and generates a new seed if the key ID changed.</summary>
    private async Task RefreshAsync(CancellationToken cancellation)
    {
        await _turn.WaitAsync(cancellation);
        try
        {
            if (_askedAt is { } asked && time.GetElapsedTime(asked) < Pause)
            {
                return;
            }

            _askedAt = time.GetTimestamp();
            StatusResponse status = await _client.StatusAsync(cancellation);
            string fault = status.Healthz != "ok" ? $"got unexpected healthz status: {status.Healthz}"
                : status.Version is not ("v2" or "v2beta1") ? $"expected KMSv2 API version v2, got {status.Version}"
                : status.KeyId.Length is 0 or > FieldBytesMax ? "its key has no id, or one that is too long" : "";
            if (fault.Length > 0)
            {
                throw new KmsException(fault);
            }

            _state = _state is { } state && state.Source.KeyId == status.KeyId ? state with { At = time.GetTimestamp() }
                : await NewSeedAsync(cancellation);
            _fault = null;
        }
        catch (KmsException e)
        {
            if (_fault != e.Message)
            {
                _fault = e.Message;
                HttpLog.RemoteFailed(log, $"the KMS provider {settings.Name} is unhealthy", e.Message);
            }
        }
        finally
        {
            _turn.Release();
        }
    }

    private async Task<State> NewSeedAsync(CancellationToken cancellation)
    {
        byte[] seed = RandomNumberGenerator.GetBytes(SeedBytes);
        EncryptResponse answer = await _client.EncryptAsync(seed, cancellation);
        EncryptedObject source = new() { KeyId = answer.KeyId, EncryptedDekSource = answer.Ciphertext, EncryptedDekSourceType = 1 };
        source.Annotations.Add(answer.Annotations);
        if (answer.Ciphertext.Length is 0 or > FieldBytesMax || answer.KeyId.Length is 0 or > FieldBytesMax)
        {
            throw new KmsException($"its ciphertext and its key ID must each have 1 to {FieldBytesMax} bytes");
        }

        Keep(SourceOf(source), seed);
        return new State(source, seed, time.GetTimestamp());
    }

    /// <summary>The seed that encrypts new values, its encrypted form, and when the plugin last confirmed its key ID.</summary>
    private sealed record State(EncryptedObject Source, byte[] Seed, long At);
}
