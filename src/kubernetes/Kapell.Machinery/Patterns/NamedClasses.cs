using System.Globalization;

namespace Kapell.Machinery.Patterns;

/// <summary>The character classes that RE2 knows by name. Each method returns null for an unknown name.</summary>
internal static class NamedClasses
{
    // In the order of UnicodeCategory. RE2 has no name for the last one, the unassigned code points.
    private const string CategoryNames = "Lu Ll Lt Lm Lo Mn Mc Me Nd Nl No Zs Zl Zp Cc Cf Cs Co Pc Pd Ps Pe Pi Pf Po Sm Sc Sk So";
    private static readonly Lazy<Dictionary<string, RuneSet>> Categories = new(ReadCategories);

    /// <summary>The class of <c>\d</c>, <c>\s</c> or <c>\w</c>, which have only ASCII characters.</summary>
    public static RuneSet? Perl(char letter) => letter switch
    {
        'd' or 'D' => Posix("digit"),
        's' or 'S' => Ranges("\t\n\f\r  "),
        'w' or 'W' => Posix("word"),
        _ => null,
    };

    /// <summary>The class of <c>[:name:]</c>.</summary>
    public static RuneSet? Posix(string name) => name switch
    {
        "alnum" => Ranges("09AZaz"),
        "alpha" => Ranges("AZaz"),
        "ascii" => Ranges("\0\u007F"),
        "blank" => Ranges("\t\t  "),
        "cntrl" => Ranges("\0\u001F\u007F\u007F"),
        "digit" => Ranges("09"),
        "graph" => Ranges("!~"),
        "lower" => Ranges("az"),
        "print" => Ranges(" ~"),
        "punct" => Ranges("!/:@[`{~"),
        "space" => Ranges("\t\r  "),
        "upper" => Ranges("AZ"),
        "word" => Ranges("09AZ__az"),
        "xdigit" => Ranges("09AFaf"),
        _ => null,
    };

    /// <summary>The class of <c>\p{name}</c>: a general category or a script.</summary>
    public static RuneSet? Unicode(string name) =>
        name == "Any" ? RuneSet.All : Categories.Value.GetValueOrDefault(name) ?? Script(name);

    /// <param name="pairs">The first and the last character of each range.</param>
    private static RuneSet Ranges(string pairs) => RuneSet.Of(pairs.Chunk(2).Select(static pair => ((int)pair[0], (int)pair[1])));

    private static Dictionary<string, RuneSet> ReadCategories()
    {
        string[] names = CategoryNames.Split(' ');
        List<(string Name, (int, int) Range)> runs = [];
        for (int rune = 0; rune <= RuneSet.RuneMax; rune++)
        {
            int first = rune;
            UnicodeCategory category = CharUnicodeInfo.GetUnicodeCategory(first);
            while (rune < RuneSet.RuneMax && CharUnicodeInfo.GetUnicodeCategory(rune + 1) == category)
            {
                rune++;
            }

            if (category != UnicodeCategory.OtherNotAssigned)
            {
                runs.Add((names[(int)category], (first, rune)));
                runs.Add((names[(int)category][..1], (first, rune)));
            }
        }

        return runs.GroupBy(static run => run.Name, static run => run.Range).ToDictionary(static same => same.Key, RuneSet.Of);
    }

    // .NET knows Unicode's blocks, but not its scripts. These are the common ones, in Unicode 15.0.
    private static RuneSet? Script(string name) => name switch
    {
        "Cyrillic" => Hex("400-484 487-52F 1C80-1C88 1D2B 1D78 2DE0-2DFF A640-A69F FE2E-FE2F 1E030-1E06D 1E08F"),
        "Greek" => Hex("370-373 375-377 37A-37D 37F 384 386 388-38A 38C 38E-3A1 3A3-3E1 3F0-3FF 1D26-1D2A 1D5D-1D61 1D66-1D6A 1DBF "
            + "1F00-1F15 1F18-1F1D 1F20-1F45 1F48-1F4D 1F50-1F57 1F59 1F5B 1F5D 1F5F-1F7D 1F80-1FB4 1FB6-1FC4 1FC6-1FD3 1FD6-1FDB "
            + "1FDD-1FEF 1FF2-1FF4 1FF6-1FFE 2126 AB65 10140-1018E 101A0 1D200-1D245"),
        "Han" => Hex("2E80-2E99 2E9B-2EF3 2F00-2FD5 3005 3007 3021-3029 3038-303B 3400-4DBF 4E00-9FFF F900-FA6D FA70-FAD9 16FE2-16FE3 "
            + "16FF0-16FF1 20000-2A6DF 2A700-2B739 2B740-2B81D 2B820-2CEA1 2CEB0-2EBE0 2F800-2FA1D 30000-3134A 31350-323AF"),
        "Hangul" => Hex("1100-11FF 302E-302F 3131-318E 3200-321E 3260-327E A960-A97C AC00-D7A3 D7B0-D7C6 D7CB-D7FB FFA0-FFBE FFC2-FFC7 "
            + "FFCA-FFCF FFD2-FFD7 FFDA-FFDC"),
        "Hebrew" => Hex("591-5C7 5D0-5EA 5EF-5F4 FB1D-FB36 FB38-FB3C FB3E FB40-FB41 FB43-FB44 FB46-FB4F"),
        "Hiragana" => Hex("3041-3096 309D-309F 1B001-1B11F 1B132 1B150-1B152 1F200"),
        "Katakana" => Hex("30A1-30FA 30FD-30FF 31F0-31FF 32D0-32FE 3300-3357 FF66-FF6F FF71-FF9D 1AFF0-1AFF3 1AFF5-1AFFB 1AFFD-1AFFE "
            + "1B000 1B120-1B122 1B155 1B164-1B167"),
        "Latin" => Hex("41-5A 61-7A AA BA C0-D6 D8-F6 F8-2B8 2E0-2E4 1D00-1D25 1D2C-1D5C 1D62-1D65 1D6B-1D77 1D79-1DBE 1E00-1EFF 2071 "
            + "207F 2090-209C 212A-212B 2132 214E 2160-2188 2C60-2C7F A722-A787 A78B-A7CA A7D0-A7D1 A7D3 A7D5-A7D9 A7F2-A7FF AB30-AB5A "
            + "AB5C-AB64 AB66-AB69 FB00-FB06 FF21-FF3A FF41-FF5A 10780-10785 10787-107B0 107B2-107BA 1DF00-1DF1E 1DF25-1DF2A"),
        "Thai" => Hex("E01-E3A E40-E5B"),
        _ => null,
    };

    private static RuneSet Hex(string ranges) => RuneSet.Of(ranges.Split(' ').Select(static range => range.Split('-'))
        .Select(static ends => (Convert.ToInt32(ends[0], 16), Convert.ToInt32(ends[^1], 16))));
}
