using Kapell.Base;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

public sealed class GoBase64Tests
{
    [Theory]
    [InlineData("", "")]
    [InlineData("YWJj", "616263")]
    [InlineData("YQ==", "61")]
    [InlineData("YR==", "61")]
    [InlineData("YWJ=\r\n", "6162")]
    [InlineData("YW\nL=", "6162")]
    [InlineData("YR=", null)]
    [InlineData("Y!==", null)]
    [InlineData("====", null)]
    public void The_unused_bits_of_the_last_digit_are_ignored(string text, string? hex)
    {
        byte[] bytes = new byte[3];
        Assert.Equal(hex, GoBase64.TryDecode(text, bytes, out int length) ? Convert.ToHexString(bytes, 0, length) : null);
    }
}
