using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;

namespace Kapell.Cluster.Keys;

/// <summary>
/// A server's side of a key rotation: fetches the new keys, passes them to servers that lack them, and performs each step.
/// </summary>
internal sealed class KeyFollower(ClusterLayout layout, string server, int etcdPort, bool durable, TimeProvider time)
{
    private readonly NextKeys _keys = new(layout, time, durable);
    private readonly MemberFiles _members = new(layout);
    private readonly StoreNotes _notes = new(new StoreMembers(layout, etcdPort, time), etcdPort, RotationState.Prefix, time);

    private string? _taken; // the mark of the step for which this process has restarted its parts

    private string AskingKey => layout.PkiFile("next.key");

    /// <summary>Applies the next step to the key files, if the rotation has assigned one to this server.</summary>
    /// <returns>The step, or null for none. The caller must then restart the components and call <see cref="DoneAsync"/>.</returns>
    public async Task<(RotationState Exchange, KeyStep Step)?> FollowAsync(CancellationToken stopping)
    {
        IReadOnlyDictionary<string, StoreNote> notes;
        try
        {
            notes = await _notes.ReadAsync(isFresh: false, stopping);
        }
        catch (EtcdException)
        {
            return null; // etcd is unreachable; the next poll retries
        }

        IsActive = notes.TryGetValue("", out StoreNote? note);
        if (note is null)
        {
            _keys.Delete();
            return null;
        }

        RotationState exchange = RotationState.Parse(note.Text);
        if (_keys.Id != exchange.Id)
        {
            await GetAsync(exchange, notes, stopping);
            return null;
        }

        await GiveAsync(exchange, notes, stopping);
        KeyStep wanted = exchange.Steps.GetValueOrDefault(server);
        if (wanted == KeyStep.None || notes.GetValueOrDefault(RotationState.DoneBy(server))?.Text == exchange.Mark(wanted))
        {
            return null;
        }

        if (_taken == exchange.Mark(wanted))
        {
            await DoneAsync(exchange, wanted, stopping);
            return null;
        }

        _keys.Apply(wanted);
        return (exchange, wanted);
    }

    /// <summary>
    /// True if a component caches keys that the step changes, and so must restart. Pure clients restart only for <see cref="KeyStep.Use"/>.
    /// </summary>
    public static bool Concerns(KeyStep step, string part) =>
        step == KeyStep.Use || part is "etcd" or "apiserver" or "controller-manager"
            || part.StartsWith("kubelet", StringComparison.Ordinal);

    /// <summary>True while a rotation is under way, so that the caller polls more often.</summary>
    public bool IsActive { get; private set; }

    /// <summary>
    /// Reports a completed step in etcd. If the write fails, only the write is retried: a single voter that restarted for each attempt
    /// might never be ready in time.
    /// </summary>
    public async Task DoneAsync(RotationState exchange, KeyStep step, CancellationToken stopping)
    {
        _taken = exchange.Mark(step);
        try
        {
            await _notes.WriteAsync(RotationState.DoneBy(server), exchange.Mark(step), null, stopping);
        }
        catch (EtcdException)
        {
            // The store may still be starting.
        }
    }

    /// <summary>Requests the new keys by publishing a public key, and decrypts the answer once it is there.</summary>
    private async Task GetAsync(RotationState exchange, IReadOnlyDictionary<string, StoreNote> notes, CancellationToken stopping)
    {
        using ECDiffieHellman own = ECDiffieHellman.Create(ECCurve.NamedCurves.nistP256);
        if (File.Exists(AskingKey))
        {
            own.ImportFromPem(await File.ReadAllTextAsync(AskingKey, stopping));
        }
        else
        {
            PrivateFile.Write(AskingKey, Encoding.ASCII.GetBytes(own.ExportPkcs8PrivateKeyPem() + "\n"), durable);
        }

        try
        {
            if (ValueOf(notes, RotationState.BoxFor(server), exchange) is { } box)
            {
                _keys.Take(SealedBox.Open(Convert.FromBase64String(box), own, Encoding.ASCII.GetBytes(exchange.Id)));
                File.Delete(AskingKey);
                await _notes.DeleteAsync([RotationState.BoxFor(server), RotationState.AskedBy(server)], stopping);
                return;
            }

            string asked = $"{exchange.Id} {Convert.ToBase64String(own.PublicKey.ExportSubjectPublicKeyInfo())}";
            if (notes.GetValueOrDefault(RotationState.AskedBy(server))?.Text != asked)
            {
                await _notes.WriteAsync(RotationState.AskedBy(server), asked, null, stopping);
            }
        }
        catch (Exception e) when (e is CryptographicException or FormatException or JsonException)
        {
            File.Delete(AskingKey); // the box is for an earlier key: request again with a new one
            await _notes.DeleteAsync([RotationState.BoxFor(server)], stopping);
        }
        catch (EtcdException)
        {
            // etcd has no quorum; the next poll retries.
        }
    }

    /// <summary>
    /// Encrypts the new keys to each server that requests them. Only current members qualify: a removed server can still read etcd until
    /// the rotation completes.
    /// </summary>
    private async Task GiveAsync(RotationState exchange, IReadOnlyDictionary<string, StoreNote> notes, CancellationToken stopping)
    {
        foreach (string other in _members.KnownServers.Select(static s => s.Name).Where(n => n != server))
        {
            if (ValueOf(notes, RotationState.AskedBy(other), exchange) is not { } asked
                || ValueOf(notes, RotationState.BoxFor(other), exchange) is not null)
            {
                continue;
            }

            try
            {
                using ECDiffieHellman recipient = ECDiffieHellman.Create();
                recipient.ImportSubjectPublicKeyInfo(Convert.FromBase64String(asked), out _);
                byte[] box = SealedBox.Seal(_keys.ToJson(), recipient.PublicKey, Encoding.ASCII.GetBytes(exchange.Id));
                await _notes.WriteAsync(RotationState.BoxFor(other), $"{exchange.Id} {Convert.ToBase64String(box)}", null, stopping);
            }
            catch (Exception e) when (e is CryptographicException or FormatException or EtcdException)
            {
                // The next poll retries, when etcd is back or the other server has sent a new key.
            }
        }
    }

    /// <summary>A note's text after the rotation's id; null if the note is missing or belongs to another rotation.</summary>
    private static string? ValueOf(IReadOnlyDictionary<string, StoreNote> notes, string name, RotationState exchange) =>
        notes.TryGetValue(name, out StoreNote? note) && note.Text.StartsWith(exchange.Id + " ", StringComparison.Ordinal)
            ? note.Text[(exchange.Id.Length + 1)..] : null;
}
