using Google.Protobuf;
using Kapell.Etcd.Files.Takeover;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Xunit;

namespace Kapell.Etcd.Tests.Takeover;

/// <summary>Tests the rules that the generated histories beside etcd do not reach.</summary>
public sealed class EtcdReleaseTests : IDisposable
{
    private static readonly ByteString Key = ByteString.CopyFromUtf8("k");
    private readonly Applier _applier = new(new MvccStore(), leaseTtlSecondsMin: 1);

    public EtcdReleaseTests()
    {
        Apply("3.5.0", new() { LeaseGrant = new() { ID = 1, TTL = 60 } });
        Apply("3.5.0", new() { Put = new() { Key = Key, Lease = 1 } });
        _applier.Auth.AddUser("root", [1], noPassword: false);
        _applier.Auth.GrantRole("root", "root");
        _applier.Auth.Enable();
    }

    private static EtcdRequestHeader OutdatedRoot => new() { Username = "root", AuthRevision = 1 };

    [Theory]
    [InlineData("3.4.26", false)]
    [InlineData("3.4.27", true)]
    [InlineData("3.5.0-rc.1", false)]
    [InlineData("3.5.10", true)]
    public void Only_later_releases_let_an_outdated_token_of_root_revoke_a_lease(string version, bool isApplied) =>
        Assert.Equal(isApplied, Apply(version, new() { Header = OutdatedRoot, LeaseRevoke = new() { ID = 1 } }));

    [Theory]
    [InlineData("3.4.41", true)]
    [InlineData("3.4.42", false)]
    [InlineData("3.5.28", false)]
    public void Only_later_releases_check_a_nested_transaction(string version, bool isApplied)
    {
        TxnRequest inner = new() { Success = { new RequestOp { RequestPut = new() { Key = Key } } } };
        Assert.Equal(isApplied, Apply(version, new() { Txn = new() { Success = { new RequestOp { RequestTxn = inner } } } }));
    }

    [Theory]
    [InlineData("3.4.16", false)]
    [InlineData("3.5.16", true)]
    public void An_empty_password_locks_the_user_out_in_later_releases(string version, bool isLockedOut)
    {
        Assert.True(Apply(version, new() { Header = OutdatedRoot, AuthUserChangePassword = new() { Name = "root" } }));
        Assert.Equal(isLockedOut, _applier.Auth.FindUser("root")!.PasswordHash.Length == 0);
    }

    public void Dispose() => _applier.Dispose();

    private bool Apply(string version, EtcdRequest request)
    {
        EtcdEntry entry = new() { Index = 1, Term = 1, Data = request.ToByteString() };
        Command command = Command.Decode(new EntryTranslator(1, "log").Translate(entry, EtcdRelease.Parse(version)).Data.Span);
        return _applier.Apply(command, default, wantsReply: false).Error is null;
    }
}
