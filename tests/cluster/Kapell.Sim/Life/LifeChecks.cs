using Kapell.Lifecycle;

namespace Kapell.Sim.Life;

/// <summary>The invariants of a cluster's life. They compare what the product does with the simulated world, not with its facts.</summary>
internal sealed class LifeChecks(LifeWorld world)
{
    private readonly Dictionary<string, (string Name, HashSet<string> Keys)[]> _leaving = [];
    private readonly Dictionary<Machine, Backup> _restored = [];
    private readonly List<(string Name, ModelStore Store, HashSet<string> Keys)> _servers = []; // every disk that a member has run on

    /// <summary>A new epoch loses writes, so a person must have confirmed exactly that, and nothing better may be at hand.</summary>
    public void BeginningEpoch(Machine machine, Backup? backup, IReadOnlyList<string> lost)
    {
        if (backup is not null)
        {
            _restored[machine] = backup;
            RequireDead(machine, backup);
            return;
        }

        StoreFolder own = machine.Data.Stores[Facts.StoreFolder];
        Machine[] reached = [.. world.Machines.Where(m => m != machine && m.Running is { Index: >= 0 } other && other.Store == own.Store
            && machine.Reaches(m) && machine.Record.Servers.Any(s => s.Url == m.ClientUrl))];
        string[] silent = [.. machine.Record.Servers.Select(static s => s.Name).Where(n => n != machine.Name && !Answers(n, machine, own))];
        if (lost.Count == 0 || silent.Except(lost).Any())
        {
            throw world.Fail($"{machine} recovers without a confirmation that names {string.Join(',', silent)}");
        }

        if (reached.FirstOrDefault(
            m => !m.Running!.State.Writes.IsSubsetOf(own.State.Writes) || (own.Store.Votes(m) && own.Store.Group.Contains(m)))
            is { } better)
        {
            throw world.Fail($"the recovery on {machine} loses writes that {better} has");
        }
    }

    public void Starting(Machine machine)
    {
        if (_restored.Remove(machine, out Backup? backup) && machine.Record is { Replaces: "", Store: 0 })
        {
            RequireDead(machine, backup);
        }

        if (machine.Data.Copied is not { } copy || !ReferenceEquals(copy, machine.Data.Stores.GetValueOrDefault(Facts.StoreFolder)))
        {
            return;
        }

        if (machine.Record.HasPeers() && machine.Record.Servers.Select(s => world.At(s.Url)).FirstOrDefault(m =>
            m is { Running: { Index: >= 0 } other } && other.Store == copy.Store && machine.Reaches(m) && (other.Member == copy.Member
                || other.State.Notes.GetValueOrDefault(Notes.Start + machine.Name) is { } mark && !machine.Record.Marks.Contains(mark.Text)
                    && mark.Revision > copy.State.Revision)) is { } witness)
        {
            throw world.Fail($"{machine} starts on a copied disk, although {witness} knows better");
        }

        // Without a witness nothing can tell a copy from the original, so the simulation takes the copy out.
        machine.ReplaceDisk();
    }

    /// <summary>A server gives up its store only for the same store, or for one that a confirmed recovery has made of it.</summary>
    public void Renaming(Machine machine, RenameStore rename)
    {
        if (rename.From == Facts.StoreFolder && machine.Record.Pending!.Kind == PendingKind.SetAside
            && !world.Stores.Find(s => s.Id == machine.Record.Store)!.DescendsFrom(machine.Data.Stores[rename.From].Store))
        {
            throw world.Fail($"{machine} gives up its store and its acknowledged writes without a person's word");
        }

        if (rename.From == Facts.StoreFolder && machine.Record.Member == machine.Data.Stores[rename.From].Member)
        {
            throw world.Fail($"{machine} stays the same member without its log, and so forgets its votes");
        }
    }

    /// <summary>Only a damaged store is deleted, and only one that another has replaced.</summary>
    public void Deleting(Machine machine, string folder)
    {
        if (folder == Facts.StoreFolder || !machine.Data.Stores[folder].IsDamaged)
        {
            throw world.Fail($"{machine} deletes the store in {folder}");
        }
    }

    /// <summary>Notes which keys the servers of this name know, before the removal's first write.</summary>
    public void Removing(Machine machine, string name)
    {
        if (machine.Api is { } store)
        {
            _leaving.TryAdd($"{machine.Address} {name}", [.. _servers.Where(s => s.Name == name && store.DescendsFrom(s.Store)
                && s.Store.Log.Exists(state => state.Notes.ContainsKey(Notes.Start + name))
                && store.State.Notes.ContainsKey(Notes.Start + name))
                .Select(static s => (s.Name, s.Keys))]);
        }
    }

    public void Ran(Machine machine)
    {
        if (machine.Running is { } folder && !_servers.Contains((machine.Name, folder.Store, machine.Data.Known)))
        {
            _servers.Add((machine.Name, folder.Store, machine.Data.Known));
        }
    }

    public void Succeeded(Machine machine, Operation operation, IReadOnlyList<string> typed)
    {
        if (operation is Removal && _leaving.Remove($"{machine.Address} {typed[0]}", out var removed) && machine.Api is { } store)
        {
            store.Commit(store.State with { Removed = store.State.Removed.AddRange(removed) });
        }

        if (operation is ClusterUpgrade && machine.Api?.Group.FirstOrDefault(m => m.Server is { IsReady: true } server
            && (server.Program != typed[0] || m.InstalledProgram != typed[0]) && m.Record.TriedUpgrade.Length > 0) is { } behind)
        {
            throw world.Fail($"the upgrade to {typed[0]} succeeded, but {behind} has {behind.InstalledProgram}");
        }
    }

    /// <summary><c>kapell status</c> promises no more than is true, and warns while a removed machine's keys are accepted.</summary>
    public void Status(Machine machine, Facts facts)
    {
        ServerReport report = ServerReport.Of(facts);
        if (report.Spare >= 0 && machine.Running?.Store is { } own
            && own.Group.Count(own.Votes) - own.State.Majority is var spare && report.Spare > spare)
        {
            throw world.Fail($"status on {machine} says that {report.Spare} may fail, but only {spare} may");
        }

        bool IsAtKnownAddress(Machine other) => machine.Record.Servers.Any(s => s.Url == other.ClientUrl);
        if (report.Lines[^1].EndsWith("kapell recover", StringComparison.Ordinal) && machine.Running?.Store is { } former
            && former.Group.FirstOrDefault(m => m.Side == machine.Side && IsAtKnownAddress(m) && m.Data.Known.Contains(machine.Data.Signing)
                && !machine.Data.Known.Contains(m.Data.Signing)) is { } rotated)
        {
            throw world.Fail($"status on {machine} advises a recovery, although {rotated} has a majority and only newer keys");
        }

        if (machine.Api is not { } store || ClusterStatus.KeyWarnings(facts).Any())
        {
            return;
        }

        foreach ((string name, HashSet<string> keys) in store.State.Removed)
        {
            // A machine that was invited again under that name has a right to the keys.
            if (store.State.Members.TrueForAll(m => m.Name != name)
                && store.Group.FirstOrDefault(m => m.Data.Trusted.Overlaps(keys)) is { } open)
            {
                throw world.Fail($"{name} is removed, {open} still accepts its keys, and status on {machine} is silent");
            }
        }
    }

    private bool Answers(string name, Machine asking, StoreFolder own) =>
        world.Machines.Any(m => m.Name == name && m.Running?.Store == own.Store && asking.Reaches(m));

    private void RequireDead(Machine machine, Backup backup)
    {
        if (backup.Record.Servers.Select(s => world.At(s.Url)).FirstOrDefault(m => m is { IsOn: true, Running.Index: >= 0 }
            && m.Side == machine.Side && m.Running.Store.DescendsFrom(backup.Store)) is { } living)
        {
            throw world.Fail($"a second cluster is restored on {machine} while {living} runs the backup's");
        }
    }
}
