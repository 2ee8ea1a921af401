namespace Kapell.Consul;

/// <summary>The base of records that hold a token or a key. They print only their type.</summary>
internal abstract record Confidential
{
    public sealed override string ToString() => GetType().Name;
}
