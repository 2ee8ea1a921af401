using System.Text.Json;
using Kapell.Consul.Cluster;
using Kapell.Consul.Membership;
using Kapell.Consul.Replication;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Kapell.Storage;

namespace Kapell.Consul.Hosting;

/// <summary>Runs the <see cref="Recovery"/> that an operator asks for with <c>raft/peers.json</c>, which is read at the start.</summary>
internal sealed class PeersFile
{
    // Long enough for servers that still have a majority to find each other and elect a leader.
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(500);
    private readonly string _path;
    private readonly IdentityFile _identity;
    private readonly Greeter _greeter;
    private readonly Surroundings _world;
    private Survivor[]? _listed;

    /// <exception cref="InvalidDataException">The file is invalid, or is not meant for this server.</exception>
    public PeersFile(IdentityFile identity, Greeter greeter, Surroundings world)
    {
        (_identity, _greeter, _world) = (identity, greeter, world);
        _path = Path.Combine(Directory.CreateDirectory(Path.Combine(world.Folder, "raft")).FullName, "peers.json");
        _listed = File.Exists(_path) ? Read(_path) : null;
        if (_listed is [var only] && only.Is(identity.Self) && world.Cluster is not null && identity.Current.MayFound)
        {
            // A person's word counts for this start only. Later, a server with a store may merely be rebooting.
            greeter.FoundsAlone = true;
            Delete();
        }

        if (_listed is not null && !identity.Current.HasStore)
        {
            throw new InvalidDataException($"{_path}: this server has no data to recover; list only servers that have");
        }

        if (_listed is not null && !_listed.Any(survivor => survivor.Is(identity.Self)))
        {
            throw new InvalidDataException($"{_path} does not list this server as a voter; its ID is {identity.Self.ID}");
        }
    }

    /// <summary>True if this server's member is to start as the only one.</summary>
    public bool IsChosen { get; private set; }

    /// <summary>Returns when this server is chosen, so that its member is started again.</summary>
    public async Task RunAsync(Replica replica, CancellationToken stopping)
    {
        RepeatedFault fault = new(_world.Log, "recovering with peers.json");
        await replica.Answered.WaitAsync(stopping);
        for (long? chosenSince = null; _listed is { } listed;)
        {
            if (IsChosen || replica.Status is { Leader: > 0 })
            {
                Log.Notice(_world.Log, IsChosen
                    ? "recovered with peers.json. Writes that only the lost servers had are gone; keep those servers off"
                    : "the servers have a leader, so peers.json is not needed");
                Delete();
            }
            else if (replica.SinceLeader > Grace && await replica.Local.ViewAsync() is { } view)
            {
                Member? chosen = await ChooseAsync(listed, new LogEnd(view.LastTerm, view.LastIndex), stopping);
                fault.Report(chosen is null ? "all listed servers must run with the same file, and join each other" : null);

                // Several survivors may have met only through these greetings, and be about to elect a leader.
                chosenSince = chosen == _identity.Self ? chosenSince ?? _world.Time.GetTimestamp() : null;
                bool isFinal = chosenSince is { } since && (listed.Length == 1 || _world.Time.GetElapsedTime(since) > Grace);
                if (isFinal && replica.Status is { Leader: 0 })
                {
                    IsChosen = true;
                    return;
                }
            }

            await Task.Delay(Pause, _world.Time, stopping);
        }

        await Task.Delay(Timeout.InfiniteTimeSpan, _world.Time, stopping);
    }

    /// <summary>Ends the recovery, so that no later start repeats it.</summary>
    public void Delete()
    {
        if (_listed is not null)
        {
            _greeter.Recovering = null;
            File.Delete(_path);
            DurableFile.SyncName(_path);
            (_listed, IsChosen) = (null, false);
        }
    }

    private static Survivor[] Read(string path)
    {
        try
        {
            return [.. Fields.Flat(Fields.Parse(File.ReadAllBytes(path))).Select(VoterOf).OfType<Survivor>()];
        }
        catch (FormatException e)
        {
            throw new InvalidDataException($"{path}: {e.Message}; it must be a list of objects with id and address");
        }
    }

    private static Survivor? VoterOf(JsonElement entry)
    {
        if (entry.ValueKind == JsonValueKind.String)
        {
            return new Survivor(null, entry.GetString()!);
        }

        Fields fields = new([entry], isConfiguration: true);
        Survivor survivor = new(fields.Text("id"), fields.Text("address"));
        bool votes = !fields.Switch("non_voter");
        fields.RefuseUnread();
        return votes ? survivor : null;
    }

    private async Task<Member?> ChooseAsync(Survivor[] listed, LogEnd own, CancellationToken stopping)
    {
        // The file has Raft's ports. A survivor at a new address most likely has the same port for agents as this server.
        IEnumerable<string> guesses = listed.Where(survivor => !survivor.Is(_identity.Self))
            .Select(survivor => $"{survivor.Address[..(survivor.Address.LastIndexOf(':') + 1)]}{_identity.Self.Port}");
        _greeter.Recovering = own;
        Hello[] answers = await _greeter.GreetAllAsync(guesses, stopping);
        return Recovery.Choose(listed,
            [(_identity.Self, own), .. answers.Where(static a => a.Recovering is not null).Select(static a => (a.Self, a.Recovering!))]);
    }
}
