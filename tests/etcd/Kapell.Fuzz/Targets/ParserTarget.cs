using System.Text;
using Kapell.Fuzz.Inputs;

namespace Kapell.Fuzz.Targets;

/// <summary>Fuzzes a function that either returns or throws the one exception that its callers handle.</summary>
internal sealed class ParserTarget(string name, Func<byte[], bool> run, byte[][] corpus) : FuzzTarget(name)
{
    public override IReadOnlyList<byte[]> Corpus => corpus;

    public static ParserTarget OfBytes<TRefusal>(string name, Action<byte[]> parse, params byte[][] corpus)
        where TRefusal : Exception
    {
        return new ParserTarget(name, Accepts, corpus);

        bool Accepts(byte[] input)
        {
            try
            {
                parse(input);
                return true;
            }
            catch (TRefusal)
            {
                return false;
            }
        }
    }

    public static ParserTarget OfFile<TRefusal>(string name, Action<byte[]> parse, params string[] corpus)
        where TRefusal : Exception => OfBytes<TRefusal>(name, parse, [.. corpus.Select(Encoding.UTF8.GetBytes)]);

    public static ParserTarget OfText<TRefusal>(string name, Action<string> parse, params string[] corpus)
        where TRefusal : Exception => OfFile<TRefusal>(name, input => parse(Encoding.UTF8.GetString(input)), corpus);

    /// <summary>For a function that must never throw.</summary>
    public static ParserTarget OfTry(string name, Func<string, bool> tryParse, params string[] corpus) =>
        new(name, input => tryParse(Encoding.UTF8.GetString(input)), [.. corpus.Select(Encoding.UTF8.GetBytes)]);

    public override bool Run(byte[] input) => run(input);
}
