namespace Kapell.Etcd.Replica.Host;

/// <summary>Stops a member whose content differs from the majority's.</summary>
internal sealed class MemberDiffersException(string difference)
    : IOException($"{difference}. Remove this member, move its data directory away and add it anew");
