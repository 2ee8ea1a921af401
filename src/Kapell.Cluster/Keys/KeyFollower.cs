using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;

namespace Kapell.Cluster.Keys;

/// <summary>A server's part in an exchange of keys: gets the new ones, gives them to servers that lack them, and takes each step.</summary>
internal sealed class KeyFollower(ClusterLayout layout, string server, int etcdPort, bool durable, TimeProvider time)
{
    private readonly NextKeys _keys = new(layout, time, durable);
    private readonly MemberFiles _members = new(layout);
    private readonly StoreNotes _notes = new(new StoreMembers(layout, etcdPort, time), etcdPort, KeyExchange.Prefix, time);

    private string? _taken; // the mark of the step for which this process has restarted its parts

    private string AskingKey => layout.PkiFile("next.key");

    /// <summary>Takes the next step when all others are ready for it: the files are changed then.</summary>
    /// <returns>The step, after which the parts must be started again and <see cref="DoneAsync"/> called; null for none.</returns>
    public async Task<(KeyExchange Exchange, KeyStep Step)?> FollowAsync(CancellationToken stopping)
    {
        IReadOnlyDictionary<string, StoreNote> notes;
        try
        {
            notes = await _notes.ReadAsync(isFresh: false, stopping);
        }
        catch (EtcdException)
        {
            return null; // the store is away, and asked again soon
        }

        IsActive = notes.TryGetValue("", out StoreNote? note);
        if (note is null)
        {
            _keys.Delete();
            return null;
        }

        KeyExchange exchange = KeyExchange.Parse(note.Text);
        if (_keys.Id != exchange.Id)
        {
            await GetAsync(exchange, notes, stopping);
            return null;
        }

        await GiveAsync(exchange, notes, stopping);
        KeyStep wanted = exchange.Steps.GetValueOrDefault(server);
        if (wanted == KeyStep.None || notes.GetValueOrDefault(KeyExchange.DoneBy(server))?.Text == exchange.Mark(wanted))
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

    /// <summary>True for parts that hold in memory what a step changes. Clients get new certificates in one step only.</summary>
    public static bool Concerns(KeyStep step, string part) =>
        step == KeyStep.Use || part is "etcd" or "apiserver" or "controller-manager"
            || part.StartsWith("kubelet", StringComparison.Ordinal);

    /// <summary>An exchange is under way: it is worth looking again soon.</summary>
    public bool IsActive { get; private set; }

    /// <summary>
    /// Tells the command that leads the exchange. If that fails, only the note is repeated: a lone voter that restarted for each try might
    /// never be ready in time.
    /// </summary>
    public async Task DoneAsync(KeyExchange exchange, KeyStep step, CancellationToken stopping)
    {
        _taken = exchange.Mark(step);
        try
        {
            await _notes.WriteAsync(KeyExchange.DoneBy(server), exchange.Mark(step), null, stopping);
        }
        catch (EtcdException)
        {
            // The store may still be starting.
        }
    }

    /// <summary>Asks with a public key, and opens the answer.</summary>
    private async Task GetAsync(KeyExchange exchange, IReadOnlyDictionary<string, StoreNote> notes, CancellationToken stopping)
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
            if (ValueOf(notes, KeyExchange.BoxFor(server), exchange) is { } box)
            {
                _keys.Take(SealedBox.Open(Convert.FromBase64String(box), own, Encoding.ASCII.GetBytes(exchange.Id)));
                File.Delete(AskingKey);
                await _notes.DeleteAsync([KeyExchange.BoxFor(server), KeyExchange.AskedBy(server)], stopping);
                return;
            }

            string asked = $"{exchange.Id} {Convert.ToBase64String(own.PublicKey.ExportSubjectPublicKeyInfo())}";
            if (notes.GetValueOrDefault(KeyExchange.AskedBy(server))?.Text != asked)
            {
                await _notes.WriteAsync(KeyExchange.AskedBy(server), asked, null, stopping);
            }
        }
        catch (Exception e) when (e is CryptographicException or FormatException or JsonException)
        {
            File.Delete(AskingKey); // the box is for a former key: ask with a new one
            await _notes.DeleteAsync([KeyExchange.BoxFor(server)], stopping);
        }
        catch (EtcdException)
        {
            // No majority right now: it is tried again.
        }
    }

    /// <summary>Only to servers of this cluster: one that was removed still reads the store until the exchange is complete.</summary>
    private async Task GiveAsync(KeyExchange exchange, IReadOnlyDictionary<string, StoreNote> notes, CancellationToken stopping)
    {
        foreach (string other in _members.KnownServers.Select(static s => s.Name).Where(n => n != server))
        {
            if (ValueOf(notes, KeyExchange.AskedBy(other), exchange) is not { } asked
                || ValueOf(notes, KeyExchange.BoxFor(other), exchange) is not null)
            {
                continue;
            }

            try
            {
                using ECDiffieHellman recipient = ECDiffieHellman.Create();
                recipient.ImportSubjectPublicKeyInfo(Convert.FromBase64String(asked), out _);
                byte[] box = SealedBox.Seal(_keys.ToJson(), recipient.PublicKey, Encoding.ASCII.GetBytes(exchange.Id));
                await _notes.WriteAsync(KeyExchange.BoxFor(other), $"{exchange.Id} {Convert.ToBase64String(box)}", null, stopping);
            }
            catch (Exception e) when (e is CryptographicException or FormatException or EtcdException)
            {
                // It asks again with another key, or the store is away.
            }
        }
    }

    /// <summary>What follows the id; null when the note is missing or belongs to another exchange.</summary>
    private static string? ValueOf(IReadOnlyDictionary<string, StoreNote> notes, string name, KeyExchange exchange) =>
        notes.TryGetValue(name, out StoreNote? note) && note.Text.StartsWith(exchange.Id + " ", StringComparison.Ordinal)
            ? note.Text[(exchange.Id.Length + 1)..] : null;
}
