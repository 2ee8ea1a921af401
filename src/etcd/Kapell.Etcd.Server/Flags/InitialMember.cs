namespace Kapell.Etcd.Server.Flags;

/// <summary>One <c>name=url</c> of --initial-cluster.</summary>
internal readonly record struct InitialMember(string Name, string Url);
