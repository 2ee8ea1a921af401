using System.Text.Json;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Kapell.Storage;

namespace Kapell.Consul.Cluster;

/// <summary>Format 1 of <c>agent.json</c>: who the agent is, and whom it knows.</summary>
/// <param name="StoreMember">The name of the server's Raft member. It is random, so a server that lost its disk cannot vote twice.</param>
/// <param name="MayFound">False once the server has had a store: it then only joins, and never starts an empty data centre.</param>
/// <param name="HasStore">True once the member of the plan has run.</param>
/// <param name="HasAcls">True if the servers last said that they enforce ACLs.</param>
internal sealed record Identity(
    int Format, string NodeId, string Datacenter, string StoreMember, StorePlan? Plan, bool MayFound, bool HasStore, bool HasAcls,
    Member[] Servers)
{
    /// <summary>Returns the identity of a server that must join the store as a new member.</summary>
    public Identity WithoutStore() => this with { Plan = null, HasStore = false, StoreMember = Uuid.New() };
}

/// <summary>Keeps an agent's <see cref="Identity"/> on disk. Thread-safe.</summary>
internal sealed class IdentityFile
{
    private const int Format = 1;
    private readonly Lock _lock = new(); // guards writes
    private readonly AgentSettings _settings;
    private readonly string _path;
    private readonly SpareCopy _spare;
    private volatile Identity _current;

    /// <exception cref="InvalidDataException">The folder belongs to Consul, to another data centre or to a newer program.</exception>
    public IdentityFile(string folder, AgentSettings settings)
    {
        (_path, _settings) = (Path.Combine(folder, "agent.json"), settings);
        _spare = new SpareCopy(_path);
        bool hasStore = Directory.Exists(Path.Combine(folder, "store")); // Without one, deleting the file gives a new identity.
        if (_spare.Read() is { } intact && (File.Exists(_path) ? IsDamaged(File.ReadAllBytes(_path), intact) : hasStore))
        {
            _spare.Repair(intact);
            WasRepaired = true;
        }

        Identity? saved = Read(_path);
        if (FaultOf(folder, saved, settings) is { } fault)
        {
            throw new InvalidDataException($"the data folder {folder} {fault}");
        }

        // Consul keeps the ID in node-id, where operators read it for peers.json.
        string idFile = Path.Combine(folder, "node-id");
        string former = File.Exists(idFile) ? File.ReadAllText(idFile).Trim().ToLowerInvariant() : "";
        _current = saved ?? new Identity(Format, Uuid.IsValid(former) ? former : Uuid.New(), settings.Datacenter, Uuid.New(), null,
            MayFound: true, HasStore: false, HasAcls: false, []);
        if (saved is null)
        {
            DurableFile.Write(_path, Encode(_current));
        }

        _spare.UpdateIfRoom(File.ReadAllBytes(_path));
        if (former != Self.ID)
        {
            DurableFile.WriteText(idFile, Self.ID);
        }
    }

    public Identity Current => _current;

    /// <summary>True if the file was damaged or lost, and comes from its spare copy.</summary>
    public bool WasRepaired { get; }

    public Member Self => new(_settings.NodeId.Length > 0 ? _settings.NodeId : _current.NodeId, _settings.Node,
        _settings.Advertise.ToString(),
        _settings.AdvertisedAgentPort, _settings.IsServer ? _settings.AdvertisedStorePort : 0,
        _settings.IsServer ? _current.StoreMember : "",
        MemberStatus.Alive)
    {
        WanAddress = _settings.AdvertiseWan?.ToString(),
        WanPort = _settings.AdvertisedWanPort,
        ReconnectTimeout = _settings.OwnReconnectTimeout,
    };

    public Identity Update(Func<Identity, Identity> change)
    {
        lock (_lock)
        {
            Identity next = change(_current);
            if (Encode(next) is var bytes && !bytes.AsSpan().SequenceEqual(Encode(_current)))
            {
                DurableFile.Write(_path, bytes);
                _spare.Update(bytes);
            }

            return _current = next;
        }
    }

    private static string? FaultOf(string folder, Identity? saved, AgentSettings settings) => saved switch
    {
        null when File.Exists(Path.Combine(folder, "raft", "raft.db")) =>
            "holds the data of a Consul server, which Kapell cannot read; use another folder, and copy the data with consul migrate",
        null when Directory.Exists(Path.Combine(folder, "store")) =>
            "has a store but no agent.json; restore that file, or use another folder",
        null => null,
        { Format: not Format } => "was written by a newer Kapell; run that version",
        _ when saved.Datacenter != settings.Datacenter => $"belongs to the data centre {saved.Datacenter}, not to {settings.Datacenter}",
        { Plan: not null } when !settings.IsServer => "belongs to a server; start it with -server, or use another folder",
        _ => null,
    };

    /// <summary>False for a file that an earlier release, which keeps no copy, has written since.</summary>
    private static bool IsDamaged(byte[] present, byte[] spare) => SpareCopy.IsGarbage(present) || SpareCopy.IsNearMiss(present, spare)
        || present.AsSpan().TrimEnd("\n"u8) is not [(byte)'{', .., (byte)'}'];

    private static byte[] Encode(Identity identity) => JsonSerializer.SerializeToUtf8Bytes(identity, MessageJson.Default.Identity);

    private static Identity? Read(string path)
    {
        try
        {
            return File.Exists(path) ? Messages.Read<Identity>(File.ReadAllBytes(path)) : null;
        }
        catch (ConsulException)
        {
            throw new InvalidDataException($"{path} is damaged; restore it, or start the agent with an empty folder and let it join again");
        }
    }
}
