using Kapell.Etcd.Server.Flags;
using Xunit;

namespace Kapell.Etcd.Tests.Flags;

/// <summary>Tests the <c>--experimental-*</c> flags, which etcd 3.7 refuses and Kapell accepts with a warning.</summary>
public sealed class RemovedFlagTests
{
    [Theory]
    [InlineData("--experimental-max-learners=2", "--experimental-max-learners was removed in etcd 3.7; use --max-learners")]
    [InlineData("--experimental-initial-corrupt-check",
        "--experimental-initial-corrupt-check was removed in etcd 3.7; use --feature-gates=InitialCorruptCheck=true")]
    [InlineData("--experimental-enable-v2v3=x", "--experimental-enable-v2v3 was removed in etcd 3.7; remove it")]
    public void The_warning_names_the_replacement(string flag, string warning)
    {
        EtcdFlags flags = new();
        flags.Parse([flag], static _ => null);
        Assert.Contains(warning, flags.ToOptions().Notices);
    }
}
