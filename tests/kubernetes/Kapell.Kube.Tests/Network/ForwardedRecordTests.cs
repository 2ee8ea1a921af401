using Kapell.Transport.Names;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>Tests that the records of an upstream DNS server reach the client unchanged, whatever their type.</summary>
public sealed class ForwardedRecordTests
{
    private const string ExampleOrg = "076578616D706C65036F726700";

    [Theory]
    [InlineData(15, "000A046D61696CC00C", "000A046D61696C" + ExampleOrg)] // MX, whose compressed name is expanded
    [InlineData(257, "000569737375656361", null)] // CAA
    [InlineData(65, "0001000001000302683200", null)] // HTTPS
    [InlineData(16, "01610162", null)] // TXT with the two strings "a" and "b"
    [InlineData(16, "00", null)] // TXT with one empty string
    public void Record_data_is_forwarded(ushort type, string received, string? sent)
    {
        byte[] response = Convert.FromHexString(
            $"000781800001000100000000{ExampleOrg}{type:X4}0001C00C{type:X4}00010000003C{received.Length / 2:X4}{received}");
        DnsAnswer answer = DnsReader.Answer(response, 7).Answer;
        byte[] forwarded = DnsWriter.Answer(new DnsQuestion(7, "example.org", (DnsType)type, true, false, 512), answer, 512);
        sent ??= received;
        Assert.EndsWith($"C00C{type:X4}00010000003C{sent.Length / 2:X4}{sent}", Convert.ToHexString(forwarded), StringComparison.Ordinal);
    }
}
