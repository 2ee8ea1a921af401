using System.Text;

namespace Kapell.Etcd.Client;

/// <summary>A key as UTF-8 text, from which the conditions and operations of a transaction are built.</summary>
/// <example>
/// <code>
/// EtcdKey owner = new("jobs/7/owner");
/// EtcdTxnResult result = await etcd.If(owner.IsMissing()).Then(owner.Put("me")).Else(owner.Get()).CommitAsync();
/// </code>
/// </example>
/// <param name="name">The key, or the prefix for <see cref="GetPrefix"/> and <see cref="DeletePrefix"/>.</param>
public sealed class EtcdKey(string name)
{
    private readonly byte[] _bytes = Encoding.UTF8.GetBytes(name ?? throw new ArgumentNullException(nameof(name)));

    /// <summary>The condition that the key exists.</summary>
    public EtcdCompare Exists() => Has(EtcdCompareTarget.CreateRevision, EtcdCompareOperator.Greater, 0);

    /// <summary>The condition that the key does not exist.</summary>
    public EtcdCompare IsMissing() => Has(EtcdCompareTarget.CreateRevision, EtcdCompareOperator.Equal, 0);

    /// <summary>The condition that the key exists and has this value.</summary>
    public EtcdCompare HasValue(string value) => new(EtcdCompareTarget.Value, _bytes, 0) { ExpectedValue = Encoding.UTF8.GetBytes(value) };

    /// <summary>The condition of a compare-and-swap: the key has not been written since it was read. Pass null if it was missing.</summary>
    public EtcdCompare IsUnchanged(EtcdEntry? read) =>
        Has(EtcdCompareTarget.ModRevision, EtcdCompareOperator.Equal, read?.ModRevision ?? 0);

    /// <summary>The condition that compares the key's version, revision or lease with a number.</summary>
    /// <exception cref="ArgumentException">The target is the value, which is not a number.</exception>
    public EtcdCompare Has(EtcdCompareTarget target, EtcdCompareOperator relation, long number) => target == EtcdCompareTarget.Value
        ? throw new ArgumentException("a value is compared with text, not with a number; use HasValue", nameof(target))
        : new(target, _bytes, number) { Operator = relation };

    /// <summary>The operation that writes the key. With a lease other than 0, the key is deleted when that lease ends.</summary>
    public EtcdPut Put(string value, long lease = 0) => new(_bytes, Encoding.UTF8.GetBytes(value), lease);

    /// <summary>The operation that reads the key.</summary>
    public EtcdGet Get() => new(new EtcdRange(_bytes));

    /// <summary>The operation that reads all keys that begin with this one. The empty key reads the whole store.</summary>
    public EtcdGet GetPrefix() => new(_bytes.Length == 0 ? new EtcdRange(new byte[1]) { End = new byte[1] } : EtcdRange.Prefix(_bytes));

    /// <summary>The operation that deletes the key.</summary>
    public EtcdDelete Delete() => new(_bytes);

    /// <summary>The operation that deletes all keys that begin with this one. The store refuses the empty key.</summary>
    public EtcdDelete DeletePrefix() => new(_bytes) { End = EtcdRange.EndOfPrefix(_bytes) };

    /// <summary>The key as text.</summary>
    public override string ToString() => name;
}
