using Kapell.Base;
using Kapell.Lifecycle;
using Kapell.Storage;

namespace Kapell.Sim.Life;

/// <summary>A server's data folder. The record is on a disk that loses unflushed writes; keys are names of generations.</summary>
internal sealed class DataFolder(string name, Prng random)
{
    public string Name { get; } = name;

    public MemoryDisk Disk { get; } = new(random.Split());

    public Dictionary<string, StoreFolder> Stores { get; } = [];

    public string Signing { get; set; } = "";

    public HashSet<string> Trusted { get; set; } = [];

    /// <summary>Every key that this folder has held since its last invitation.</summary>
    public HashSet<string> Known { get; set; } = [];

    public string? NextKeys { get; set; }

    public string? AskingKey { get; set; }

    /// <summary>The flags that all servers of a cluster share.</summary>
    public IReadOnlyDictionary<string, string> Flags { get; set; } = new Dictionary<string, string> { ["virtual-ip"] = "192.0.2.100" };

    public void TakeKeys(string signing, IEnumerable<string> trusted) => (Signing, Trusted, Known) = (signing, [.. trusted], [.. trusted]);

    /// <summary>The store of a copied folder, until it has been set aside; otherwise null.</summary>
    public StoreFolder? Copied { get; private set; }

    public DataFolder Copy()
    {
        DataFolder copy = new(Name, random) { Signing = Signing, Trusted = [.. Trusted], Known = [.. Known], NextKeys = NextKeys };
        Disk.Paths.ToList().ForEach(path => copy.Disk.Overwrite(path, Disk.Content(path)));
        Stores.ToList().ForEach(store => copy.Stores[store.Key] = store.Value with { });
        copy.Copied = copy.Stores.GetValueOrDefault(Facts.StoreFolder);
        return copy;
    }
}

/// <summary>A simulated machine, with at most one server process and one command of the operator.</summary>
internal sealed class Machine(LifeWorld world, string address)
{
    public const string GoodProgram = "a", BadProgram = "bad";
    private MachineRecord? _record;

    public string Address { get; } = address;

    public string Name => Data.Name;

    public string ClientUrl { get; } = $"https://{address}:2379";

    public DataFolder Data { get; private set; } = new(address, world.Random);

    public bool IsOn { get; set; } = true;

    /// <summary>The machine's side of a partition.</summary>
    public int Side { get; set; }

    /// <summary>Models <c>MachineMark</c>, which survives the loss of the data folder.</summary>
    public bool WasServer { get; set; }

    /// <summary>True while the machine's processes are stopped. Its ports stay open.</summary>
    public bool IsPaused { get; set; }

    /// <summary>True while the configuration file has a mistake, which a start refuses.</summary>
    public bool HasTypo { get; set; }

    public TimeSpan ClockOffset { get; set; }

    public DateTimeOffset Now => world.Now + ClockOffset;

    public string InstalledProgram { get; set; } = GoodProgram;

    public ServerProcess? Server { get; set; }

    public Command? Command { get; set; }

    /// <summary>Why the last server process ended; null if it was not refused.</summary>
    public Refuse? LastRefusal { get; set; }

    public MemberState Member { get; set; }

    /// <summary>The store of the running member; null if none runs.</summary>
    public StoreFolder? Running => Member == MemberState.Running ? Data.Stores[Facts.StoreFolder] : null;

    public MachineRecord Record => _record ??= new RecordFile(Data.Disk, "/conf").Read();

    /// <summary>The store that this machine's API server works with; null if it cannot serve.</summary>
    public ModelStore? Api => Server is { IsReady: true } && Running?.Store is { } store && store.Group.Contains(this) ? store : null;

    public bool Reaches(Machine other) =>
        IsOn && other.IsOn && !IsPaused && !other.IsPaused && Side == other.Side && Trusts(Data, other.Data);

    public static bool Trusts(DataFolder one, DataFolder other) =>
        one.Trusted.Contains(other.Signing) && other.Trusted.Contains(one.Signing);

    /// <summary>Writes the record with the product's code. The power may fail before any of its calls to the disk.</summary>
    /// <returns>False if it did.</returns>
    public bool Save(MachineRecord record)
    {
        _record = null;
        try
        {
            new RecordFile(new FailingDisk(Data.Disk, () => world.HasFaults && world.Random.Chance(0.004)), "/conf").Write(record);
            return true;
        }
        catch (DiskFailedException)
        {
            PowerOff();
            return false;
        }
    }

    public void StopServer() => (Server, Member) = (null, MemberState.Stopped);

    public void PowerOff()
    {
        world.Trace($"{this} loses power");
        StopServer();
        (IsOn, Command, _record) = (false, null, null);
        Data.Disk.Crash(CrashMode.Torn);
    }

    /// <param name="data">Null for an empty disk.</param>
    public void ReplaceDisk(DataFolder? data = null)
    {
        StopServer();
        bool isNameFree = world.Machines.All(m => m == this || m.Name != Address);
        (Data, Command, _record) = (data ?? new DataFolder(isNameFree ? Address : $"m{world.NextId()}", world.Random), null, null);
    }

    public override string ToString() => Name == Address ? Name : $"{Name} on {Address}";

    private sealed class FailingDisk(IDisk disk, Func<bool> fails) : PassThroughDisk(disk)
    {
        public override void SyncDirectory(string path)
        {
            FailAtTimes(path);
            base.SyncDirectory(path);
        }

        protected override IDiskFile Wrap(IDiskFile file)
        {
            FailAtTimes("a file");
            return file;
        }

        private void FailAtTimes(string path)
        {
            if (fails())
            {
                throw new DiskFailedException(path, "write", null);
            }
        }
    }
}
