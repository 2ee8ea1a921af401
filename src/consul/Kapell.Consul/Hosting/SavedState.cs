using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Storage;

namespace Kapell.Consul.Hosting;

/// <summary>
/// The file <c>saved-state</c>, which a cluster's restore leaves in a new data folder. It becomes the first state of an empty store, and
/// never replaces the state of a running data centre. Format: the saved server's ACL policy, and then a snapshot's state.bin.
/// </summary>
internal sealed class SavedState(string folder)
{
    private readonly string _path = Path.Combine(folder, "saved-state");

    public bool Exists => File.Exists(_path);

    public void Write(State state, SecuritySettings security)
    {
        using BinaryWriter writer = new(new BufferedStream(UnsyncedFile.Create(_path, DurableFile.Private)));
        writer.Write(security.AclPolicy);
        Snapshot.WriteRows(writer, state, bytesMax: long.MaxValue);
    }

    /// <exception cref="InvalidDataException">These settings would give more access to the state than the saved server did.</exception>
    public void RefuseWeakerAcls(SecuritySettings security)
    {
        using BinaryReader reader = new(File.OpenRead(_path));
        string saved = reader.ReadString();
        if (saved != "off" && security.AclPolicy != saved && security.AclPolicy != "deny")
        {
            throw new InvalidDataException($"{_path} is of a server with ACLs, and the settings give more access; "
                + $"set acl {{ enabled = true, default_policy = \"{saved}\" }}");
        }

        if (saved == "off" && security.HasAcls && security.ManagementToken.Length == 0)
        {
            throw new InvalidDataException(
                $"{_path} is of a server without ACLs, so anybody could bootstrap them; set acl.tokens.initial_management");
        }
    }

    /// <returns>0 if there is no such file.</returns>
    public ulong ReadIndex()
    {
        if (!Exists)
        {
            return 0;
        }

        using BinaryReader reader = new(File.OpenRead(_path));
        reader.ReadString(); // the ACL policy
        return Snapshot.ReadIndex(reader);
    }

    /// <summary>Returns the first state of an empty store.</summary>
    public State Restore(AgentSettings settings, DateTimeOffset now)
    {
        using BinaryReader reader = new(File.OpenRead(_path));
        reader.ReadString(); // the ACL policy
        Draft draft = new(Snapshot.Restored(State.Empty, Snapshot.ReadRows(reader)), now);
        if (settings.IsDetached)
        {
            // A leader greets failed agents, and those of the original would take it for one of their servers.
            foreach (Member agent in draft.State.Members().Where(m => m.Name != settings.Node))
            {
                draft.SetMember(agent with { Status = MemberStatus.Left }, settings.Datacenter);
            }
        }

        return draft.State;
    }

    public void Delete()
    {
        File.Delete(_path);
        DurableFile.SyncName(_path);
    }
}
